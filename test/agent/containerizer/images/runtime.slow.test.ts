/** What only an OCI runtime provides. `test/compose/as-in-docker` compares the rest with Docker. */
import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { findRuntime } from "../../../../agent/containerizer/cgroups/oci/find-runtime.ts";
import { describeLaunchError } from "../../../../agent/containerizer/containerizer.ts";
import { readProcess } from "../../../../agent/containerizer/supervisor/process-table.ts";
import { runtimeFailure } from "../../../../agent/containerizer/supervisor/waiter.ts";
import { DOCKER_DEFAULTS } from "../../../../worker/protocol/docker/docker-defaults.ts";
import { AS_DOCKER, imageOverrides } from "../../../../worker/protocol/docker/image-overrides.ts";
import { type ImageRegistry, startImageRegistry } from "../../../support/image-registry.ts";
import { requirement } from "../../../support/require.ts";
import { tarOf } from "../../../support/tar.ts";
import { temporaryDirectory } from "../../host/agent-process.ts";
import {
  inLab,
  MEGABYTE,
  output,
  processesWith,
  run,
  start,
  suspend,
  uniqueSleep,
  until,
} from "../harness.ts";
import { RUNTIMES } from "../in-runtime.ts";
import { busyboxLayer, imaged, inImageLab, refusedLaunch, startImagesWith } from "./image-lab.ts";

const runtimes = requirement("oci-runtimes");
const TENANT = { confinement: { hostPaths: [] } };
const RIGHTS = "echo $$ $(grep -e CapBnd -e NoNewPrivs -e Seccomp: /proc/self/status)";
const HIDDEN = "unshare -U true 2>/dev/null || echo denied; head -c 1 /proc/timer_list | wc -c";
let registry: ImageRegistry;

/** Debian's programs, with their libraries. */
function programsLayer(programs: readonly string[]): Buffer {
  const libraries =
    execFileSync("ldd", programs, { encoding: "utf8" }).match(/\/\S+(?= \()/g) ?? [];
  const files = [...new Set([...programs, ...libraries])];
  return tarOf(
    files.map((it) => ({ name: it.slice(1), content: fs.readFileSync(it), mode: 0o755 })),
  );
}

beforeAll(async () => {
  if (runtimes.missing) return;
  registry = await startImageRegistry();
  const scripts = tarOf([
    { name: "plain", content: "echo no first line $1\n", mode: 0o755 },
    {
      name: "service/app/run",
      content: "#!/bin/sh\necho up $PPID\nexec sleep 1000\n",
      mode: 0o755,
    },
    { name: "no-interpreter", content: "#!/bin/none\n", mode: 0o755 },
    { name: "data/file", content: "of the image\n" },
  ]);
  const inits = programsLayer(["/usr/bin/s6-svscan", "/usr/bin/s6-supervise", "/usr/bin/tini"]);
  const config = { Env: ["PATH=/bin:/usr/bin"], Volumes: { "/data": {} } };
  registry.push("public/app:1", { layers: [busyboxLayer(), scripts, inits], config });
  const inData = { ...config, WorkingDir: "data" };
  registry.push("public/relative:1", { layers: [busyboxLayer(), scripts], config: inData });
});
afterAll(() => registry?.close());

const plain = () => ({
  environment: {},
  image: { name: `${registry.host}/public/app:1`, cached: true },
});

const relative = () => ({ name: `${registry.host}/public/relative:1`, cached: true });

/** `flags`: like "init=true". */
function asInDocker(...flags: readonly string[]) {
  const given = flags.map((flag) => /^(?<key>[^=]+)=(?<value>.*)$/.exec(flag).groups);
  const overrides = imageOverrides([AS_DOCKER, DOCKER_DEFAULTS, ...given]);
  expect(overrides).toMatchObject({ ok: true });
  return { ...plain(), image: { ...plain().image, overrides: overrides.value } };
}

const argv = (...words: string[]) => ({
  command: { shell: false, value: words[0], arguments: words },
});
const within = ({ containerId, sandboxDirectory }) => {
  return { inside: containerId, sandboxDirectory, environment: {} };
};

/** The process of `sleep <mark>`, once its waiter is its parent. */
async function adopted(mark: string) {
  const commOf = (pid) => fs.readFileSync(`/proc/${pid}/comm`, "utf8");
  const find = () => processesWith(mark).find((it) => commOf(it) === "sleep\n");
  await until("it runs", () => find() !== undefined);
  const pid = find();
  await until("it is adopted", () => commOf(readProcess(pid).parentPid) === "perl\n");
  return { pid, waiter: readProcess(pid).parentPid };
}

describe.skipIf(runtimes.missing).each(RUNTIMES)(runtimes.title("with %s"), (name) => {
  beforeAll(() => startImagesWith(name));

  test("each kind of container has its PID, capabilities, filter and masks", () =>
    inImageLab(async (lab) => {
      const seen = async (over) => (await run(lab, `${RIGHTS}; ${HIDDEN}`, over)).stdout;
      const tenants = "CapBnd: 00000000a00405fb NoNewPrivs: 1 Seccomp: 2\ndenied\n0\n";
      expect(await seen(asInDocker())).toBe(
        "1 CapBnd: 00000000a80425fb NoNewPrivs: 0 Seccomp: 2\ndenied\n0\n",
      );
      expect(await seen({ ...asInDocker(), ...TENANT })).toBe(`1 ${tenants}`);
      expect(await seen({ ...plain(), ...TENANT })).toMatch(new RegExp(`^[2-9] ${tenants}$`));
      expect(await seen(plain())).toMatch(
        /^[2-9] CapBnd: 00000000a00405fb NoNewPrivs: 1 Seccomp: 0\n1\n$/,
      );
    }));

  test("a nested command has its container's rights, also after an agent restart", () =>
    inImageLab(async (lab) => {
      const outer = asInDocker("cap-drop=MKNOD", "group-add=extra");
      const processLimits = [{ name: "nofile", amounts: { soft: 77n, hard: 99n } }];
      const own = await start(lab, "exec sleep 1000", { ...outer, processLimits });
      const tenant = await start(lab, "exec sleep 1000", { ...plain(), ...TENANT });
      const session = await start(lab, `exec sleep ${uniqueSleep()}`, {
        ...within(tenant),
        ...TENANT,
      });
      await run(lab, "true", within(own));
      const next = { ...lab, containerizer: imaged(lab, { ...lab.images, runtime: undefined }) };
      await next.containerizer.recover([own, tenant, session]);
      expect((await run(next, `${RIGHTS}; id -G; ulimit -Hn`, within(own))).stdout).toMatch(
        /^\d+ CapBnd: 00000000a00425fb NoNewPrivs: 0 Seccomp: 2\n0 1300\n99\n$/,
      );
      const entered = await run(next, HIDDEN, { ...within(tenant), ...TENANT });
      expect(entered.stdout).toMatch(/denied\n0\n$/);
      expect(await next.containerizer.usage(session.containerId)).toMatchObject({
        value: { processes: 1 },
      });
    }));

  test("PID 1's death by a signal differs from an exit status", () =>
    inImageLab(async (lab) => {
      const end = async (command, over = {}) =>
        (await run(lab, command, { ...asInDocker(), ...over })).termination;
      expect(await end("exit 139")).toMatchObject({ kind: "EXITED", code: 139 });
      expect(await end("ulimit -c 0; ulimit -s 256; f() { f; }; f")).toMatchObject({
        signal: "SIGSEGV",
      });
      const limits = { cpusRequest: 100, memoryLimitBytes: 32 * MEGABYTE };
      expect(await end("exec dd if=/dev/zero of=/dev/null bs=64M", { limits })).toMatchObject({
        kind: "LIMITED",
        reason: "MEMORY",
      });
      const killed = await start(lab, "echo up; exec sleep 1000", asInDocker("tty=true"));
      await until("it runs", () => output(killed, "stdout") === "up\r\n");
      await lab.containerizer.destroy(killed.containerId);
      expect(await lab.containerizer.wait(killed.containerId)).toMatchObject({ signal: "SIGKILL" });
    }));

  test("only PID 1 gets the stop signal, and an init passes it on", () =>
    inImageLab(async (lab) => {
      const stopped = async (script, over) => {
        const spec = await start(lab, script, over);
        await until("it runs", () => output(spec, "stdout").startsWith("up"));
        await lab.containerizer.terminate(spec.containerId);
        return [await lab.containerizer.wait(spec.containerId), output(spec, "stdout")];
      };
      const child = `sh -c "trap 'echo child' TERM; echo up; while sleep 0.02; do :; done"`;
      expect(await stopped(`trap 'sleep 0.2; exit 3' TERM; ${child} & wait`, asInDocker())).toEqual(
        [expect.objectContaining({ code: 3 }), "up\n"],
      );
      const sleeps = "echo up $$; exec sleep 1000";
      const [end, printed] = await stopped(sleeps, asInDocker("init=true"));
      expect([end.code, printed]).toEqual([143, expect.not.stringMatching(/^up 1\n/)]);
      const tini = argv("tini", "--", "sh", "-c", "echo up $PPID; exec sleep 1000");
      expect(await stopped("", { ...asInDocker(), ...tini })).toMatchObject([
        { code: 143 },
        "up 1\n",
      ]);
      const s6 = argv("s6-svscan", "/service");
      expect(await stopped("", { ...asInDocker(), ...s6 })).toMatchObject([{ code: 0 }, /^up/]);
    }));

  test("`init` works on a machine without tini", () =>
    inImageLab(async (lab) => {
      const runtime = { ok: true, value: { ...lab.images.runtime.value, init: undefined } };
      const containerizer = imaged(lab, { ...lab.images, runtime });
      const script = "sleep 1000 & cat /proc/1/comm; exec sleep 1000";
      const spec = await start({ ...lab, containerizer }, script, asInDocker("init=true"));
      await until("it runs", () => output(spec, "stdout") === "rimrock-init\n");
      await containerizer.terminate(spec.containerId);
      expect(await containerizer.wait(spec.containerId)).toMatchObject({ signal: "SIGTERM" });
    }));

  test("scripts and argv[0] work as in Mesos", () =>
    inImageLab(async (lab) => {
      const ran = (over) => run(lab, "", { ...plain(), ...over });
      const printed = async (over) => (await ran(over)).stdout;
      expect(await printed(argv("/plain", "x"))).toBe("no first line x\n");
      expect(
        await printed({ ...argv("plain", "y"), image: relative(), environment: { PATH: ".." } }),
      ).toBe("no first line y\n");
      const path = `${lab.directory}.machine`;
      fs.mkdirSync(path);
      fs.writeFileSync(join(path, "script"), "echo in a volume\n", { mode: 0o755 });
      const volumes = [{ containerPath: "/v", readOnly: true, source: { kind: "HOST", path } }];
      expect(await printed({ ...argv("/v/script"), volumes })).toBe("in a volume\n");
      expect((await ran(argv("/no-interpreter"))).termination).toMatchObject({ code: 127 });
      const named = (...words) => ({
        command: { shell: false, value: "busybox", arguments: words },
      });
      expect(await printed(named("-sh", "-c", "echo $0"))).toBe("-sh\n");
      expect(await printed({ ...named("echo", "named"), ...TENANT, user: "app" })).toBe("named\n");
    }));

  test("a nested command runs a script in a volume, and no link is followed on the host", () =>
    inImageLab(async (lab) => {
      const path = `${lab.directory}.machine`;
      fs.mkdirSync(path);
      const write = (name, content) => fs.writeFileSync(join(path, name), content, { mode: 0o755 });
      write("script", "echo in a volume\n");
      write("variable", '#!/v/awk -f\nBEGIN { print ENVIRON["a.b"] }\n');
      fs.symlinkSync("/bin/busybox", join(path, "awk"));
      const volumes = [{ containerPath: "/v", readOnly: true, source: { kind: "HOST", path } }];
      // The wrapper for scripts would show up as this output.
      const replace =
        "rm /bin/sh; printf '#!/bin/busybox sh\\necho wrapped' >/bin/sh; chmod +x /bin/sh";
      const outer = await start(lab, "exec sleep 1000", { ...plain(), volumes });
      const nested = (over) => run(lab, "", { ...within(outer), ...over });
      await nested(argv("/v/script"));
      await run(lab, replace, within(outer));
      await nested(argv("/v/script"));
      await nested({ ...argv("/v/variable"), environment: { "a.b": "kept" } });
      fs.symlinkSync(join(path, "script"), join(outer.sandboxDirectory, "link"));
      expect((await nested(argv("./link"))).termination).toMatchObject({ code: 127 });
      fs.symlinkSync("/v", join(outer.sandboxDirectory, "inside"));
      await nested(argv("inside/script"));
      fs.symlinkSync("loop", join(outer.sandboxDirectory, "loop"));
      await nested({ ...argv("script"), environment: { PATH: "loop:/v" } });
      write("no-interpreter", "#!/v/none\n");
      await nested(argv("/v/no-interpreter"));
      expect(output(outer, "stdout")).toBe(
        "in a volume\nwrapped\nkept\nwrapped\nwrapped\nwrapped\n",
      );
    }));

  test("a volume that will be refused is not searched for the command", () =>
    inImageLab(async (lab) => {
      const path = `${lab.directory}.machine`;
      const allowed = join(path, "team");
      const hidden = `${allowed}-b`;
      for (const it of [allowed, hidden]) fs.mkdirSync(it, { recursive: true });
      fs.writeFileSync(join(hidden, "program"), "\0", { mode: 0o755 });
      // Finding the program would fail with another error, because of this name.
      const command = { shell: false, value: "program", arguments: ["x".repeat(300)] };
      const confinement = { hostPaths: [allowed] };
      for (const [containerPath, source, PATH] of [
        ["/v", { kind: "HOST", path: hidden }, "/v"],
        ["/v", { kind: "SANDBOX", path: `${"../".repeat(20)}${hidden}` }, "/v"],
        ["/", { kind: "HOST", path: allowed }, "/-b"],
      ]) {
        const volumes = [{ containerPath, readOnly: true, source }];
        const over = { ...plain(), confinement, command, volumes, environment: { PATH } };
        expect(await refusedLaunch(lab, over)).toMatchObject({ code: "VOLUME_REFUSED" });
      }
    }));

  test("the agent's umask applies, except with Docker's defaults", async () => {
    const before = process.umask(0o027);
    await inImageLab(async (lab) => {
      for (const [over, umask] of [
        [plain(), "0027\n"],
        [asInDocker(), "0022\n"],
      ]) {
        const outer = await start(lab, "umask; exec sleep 1000", over);
        await until("it runs", () => output(outer, "stdout") !== "");
        const limited = { ...within(outer), capabilities: { bounding: ["CHOWN"] } };
        expect((await run(lab, "umask", within(outer))).stdout).toBe(umask + umask);
        expect((await run(lab, "umask", limited)).stdout).toBe(umask + umask + umask);
      }
    }).finally(() => process.umask(before));
  });

  test("a nested command gets no descriptor of the machine's /dev/null", () =>
    inImageLab(async (lab) => {
      const outer = await start(lab, "exec sleep 1000", plain());
      const ran = await run(lab, "cat; readlink /proc/$$/fd/0", { ...within(outer), user: "app" });
      expect([ran.stdout, fs.statSync("/dev/null").uid]).toEqual([
        expect.stringMatching(/^pipe:/),
        0,
      ]);
    }));

  test("a health check does not become the owner of the device that discards its output", () =>
    inImageLab(async (lab) => {
      // A copy, so that a failure does not change this machine.
      const device = join(temporaryDirectory(), "null");
      execFileSync("mknod", [device, "c", "1", "3"]);
      const quiet = fs.openSync(device, "w");
      const outer = await start(lab, "exec sleep 1000", plain());
      const noisy = "head -c 300000 /dev/zero && head -c 300000 /dev/zero >&2 && exit 7";
      const streams = { stdout: quiet, stderr: quiet };
      const check = await start(lab, noisy, { ...within(outer), user: "app", streams });
      fs.closeSync(quiet);
      expect(await lab.containerizer.wait(check.containerId)).toMatchObject({ code: 7 });
      expect(fs.statSync(device).uid).toBe(0);
    }));

  test("a container that is destroyed while it starts was killed", () =>
    inImageLab(async (lab) => {
      for (const over of [plain(), asInDocker(), plain(), asInDocker()]) {
        const { containerId } = await start(lab, "exec sleep 1000", over);
        await lab.containerizer.destroy(containerId);
        expect(await lab.containerizer.wait(containerId)).toMatchObject({ signal: "SIGKILL" });
      }
    }));

  test("a command's end is known before its waiter has reported it", () =>
    inImageLab(async (lab) => {
      for (const over of [plain(), asInDocker()]) {
        const mark = uniqueSleep();
        const { containerId } = await start(lab, `exec sleep ${mark}`, over);
        const { pid, waiter } = await adopted(mark);
        await suspend(waiter);
        try {
          expect(await lab.containerizer.hasEnded(containerId)).toBe(false);
          process.kill(pid, "SIGKILL");
          await until("it is a zombie", () => readProcess(pid).state === "Z");
          expect(await lab.containerizer.hasEnded(containerId)).toBe(true);
        } finally {
          process.kill(waiter, "SIGCONT");
        }
      }
    }));

  test("PID 1's end is known while it waits for the rest of its container", () =>
    inImageLab(async (lab) => {
      const [own, nested] = [uniqueSleep(), uniqueSleep()];
      const outer = await start(lab, `exec sleep ${own}`, asInDocker());
      await start(lab, `exec sleep ${nested}`, within(outer));
      const [command, inner] = [await adopted(own), await adopted(nested)];
      await suspend(inner.waiter);
      try {
        process.kill(command.pid, "SIGKILL");
        await until("the nested command is killed", () => readProcess(inner.pid).state === "Z");
        expect(await lab.containerizer.hasEnded(outer.containerId)).toBe(true);
      } finally {
        process.kill(inner.waiter, "SIGCONT");
      }
    }));

  test("the image store may be behind a symlink", () =>
    inImageLab(async (lab) => {
      const storeDirectory = join(lab.directory, "link");
      fs.symlinkSync(lab.images.storeDirectory, storeDirectory);
      const linked = { ...lab, containerizer: imaged(lab, { ...lab.images, storeDirectory }) };
      const outer = await start(linked, "exec sleep 1000", plain());
      expect((await run(linked, "echo entered", within(outer))).stdout).toBe("entered\n");
    }));

  test("the image's VOLUMEs are writable on a read-only root", () =>
    inImageLab(async (lab) => {
      const script = "echo more >>/data/file; cat /data/file; touch /new /etc/hosts 2>&1 | wc -l";
      const ran = await run(lab, script, asInDocker("read-only=true"));
      expect(ran.stdout).toBe("of the image\nmore\n2\n");
    }));

  test("its secrets never reach the disk, and it leaves no file or process", () =>
    inImageLab(async (lab) => {
      const [mark, secret] = [uniqueSleep(), { environment: { SECRET: "swordfish" } }];
      const spec = await start(lab, `exec sleep ${mark}`, { ...asInDocker(), ...secret });
      await run(lab, "true", { ...within(spec), ...secret });
      expect(() => execFileSync("grep", ["-rl", "swordfish", lab.directory])).toThrow();
      const [pid] = processesWith(mark);
      const waiter = /^PPid:\s+(\d+)/m.exec(fs.readFileSync(`/proc/${pid}/status`, "utf8"))[1];
      const bundle = `/proc/${waiter}/cwd`;
      expect(fs.readdirSync(bundle).filter((it) => it.startsWith("process-"))).toEqual([]);
      await lab.containerizer.remove(spec.containerId);
      expect(fs.existsSync(bundle)).toBe(false);
      expect(fs.readdirSync(lab.options.runtimeDirectory).join()).not.toContain(spec.containerId);
    }));

  test("a device that it creates cannot be opened", () =>
    inImageLab(async (lab) => {
      const script =
        "mknod /fuse c 10 229 && mknod /zero c 1 5 && head -c 1 /zero | wc -c; : </fuse";
      const ran = await run(lab, script, asInDocker());
      expect([ran.stdout, ran.stderr]).toEqual(["1\n", expect.stringContaining("not permitted")]);
    }));

  test("what the agent or the isolation does not allow is refused with the reason", async () => {
    const why = async (lab, over) => describeLaunchError(await refusedLaunch(lab, over));
    await inImageLab(async (lab) => {
      for (const flag of ["privileged=true", "device=/dev/fuse"])
        expect(await why(lab, asInDocker(flag))).toContain("--docker-allow-privileged");
      const capabilities = { bounding: ["SYS_ADMIN"] };
      expect(await why(lab, { ...asInDocker(), capabilities })).toContain("--allowed-capabilities");
      expect(await why(lab, asInDocker("sysctl=net.core.somaxconn=7"))).toContain(
        "machine's network",
      );
      expect(await why(lab, asInDocker("group-add=nope"))).toContain("group 'nope' was not found");
      const invalid = await run(lab, "true", asInDocker("sysctl=kernel.msgmax=many"));
      expect(invalid.termination.message).toBe("Failed to write /proc/sys/kernel/msgmax");
    });
    const allowing = async (lab) => {
      expect(await why(lab, { ...asInDocker("privileged=true"), ...TENANT })).toMatch(/^Strict/);
      expect(await why(lab, asInDocker("device=/dev/none"))).toContain("no such device");
      const ran = await run(
        lab,
        ": </dev/other && echo opened",
        asInDocker("device=/dev/fuse:/dev/other:r"),
      );
      expect(ran.stdout).toBe("opened\n");
      const all = /^CapBnd:\s*(\w+)/m.exec(fs.readFileSync("/proc/self/status", "utf8"))[1];
      const script = `${RIGHTS}; ${HIDDEN}; : </dev/fuse && mount -t tmpfs none /mnt && echo done`;
      expect((await run(lab, script, asInDocker("privileged=true"))).stdout).toBe(
        `1 CapBnd: ${all} NoNewPrivs: 0 Seccomp: 0\n1\ndone\n`,
      );
    };
    await inImageLab(allowing, {}, { docker: { allowPrivileged: true } });
  });

  test("the agent finds it", () =>
    inLab("cgroups", async ({ options, directory }) => {
      const found = await findRuntime(name, options, directory);
      expect(found).toMatchObject({ value: { name } });
      expect(fs.readdirSync(directory)).toEqual(["runtime"]);
    }));
});

describe.skipIf(runtimes.missing)(runtimes.title("an OCI runtime"), () => {
  test("loads the operator's seccomp profile, for nested commands too, if it is crun", async () => {
    startImagesWith("crun");
    await inLab("cgroups", async ({ directory, options }) => {
      const configDirectory = join(directory, "profiles");
      const rule = { names: ["mkdir", "mkdirat"], action: "SCMP_ACT_ERRNO", errnoRet: 28 };
      fs.mkdirSync(configDirectory);
      const profile = { defaultAction: "SCMP_ACT_ALLOW", syscalls: [rule] };
      fs.writeFileSync(join(configDirectory, "full.json"), JSON.stringify(profile));
      const check = async (lab) => {
        const seccomp = { kind: "PROFILE", name: "full.json" };
        const spec = await start(lab, "mkdir /a 2>&1; exec sleep 1000", { ...plain(), seccomp });
        await until("it has tried", () => output(spec, "stdout").includes("No space left"));
        const session = await run(lab, "mkdir /b 2>&1", within(spec));
        expect(session.stdout).toMatch(/'\/b': No space left/);
      };
      await inImageLab(check, {}, { seccomp: { configDirectory } });
      const seccomp = { configDirectory, defaultProfile: "full.json" };
      expect(await findRuntime("runc", { ...options, seccomp }, directory)).toMatchObject({
        error: expect.stringContaining("install crun"),
      });
    });
  });

  test("that fails is reported with its message", () =>
    inImageLab(async (lab) => {
      const processLimits = [{ name: "nofile", amounts: { soft: 2n ** 40n, hard: 2n ** 40n } }];
      expect((await run(lab, "true", { ...plain(), processLimits })).termination).toEqual({
        kind: "NOT_STARTED",
        message: expect.stringMatching(/^The OCI runtime did not start the container: .*rlimit/i),
      });
    }));

  test.each(["cgroup.procs", "/proc/77/ns/pid", "/store/containers/c/run/pid-namespace"])(
    "that cannot open %s has not failed to find the command",
    (path) => {
      const log = (it) => JSON.stringify({ level: "error", msg: `open \`${it}\`: No such file` });
      expect(runtimeFailure(log(path))).toMatchObject({ kind: "NOT_STARTED" });
      expect(runtimeFailure(log("/app/start"))).toMatchObject({ kind: "EXITED", code: 127 });
    },
  );

  test("that is missing changes nothing, but a container that needs it says so", () =>
    inImageLab(
      async (lab) => {
        const ran = await run(lab, "echo $$", asInDocker());
        expect(ran.stdout).not.toBe("1\n");
        expect(ran.stderr).toContain("runs without Docker's defaults, because install crun");
        expect(await refusedLaunch(lab, asInDocker("group-add=extra"))).toEqual({
          code: "NOT_SUPPORTED",
          what: "Docker's 'group-add'",
          why: "install crun",
        });
      },
      { runtime: { ok: false, error: "install crun" } },
    ));

  test("leaves a container alone that started without one", async () => {
    startImagesWith("crun");
    await inImageLab(async (lab) => {
      const before = imaged(lab, { ...lab.images, runtime: undefined });
      const script = "trap 'exit 5' TERM; echo up; while sleep 0.02; do :; done; exit 5";
      const spec = await start({ ...lab, containerizer: before }, script, asInDocker());
      await until("it runs", () => output(spec, "stdout") === "up\n");
      await lab.containerizer.recover([spec]);
      expect((await run(lab, "cat /data/file", within(spec))).stdout).toContain("of the image");
      await lab.containerizer.terminate(spec.containerId);
      expect(await lab.containerizer.wait(spec.containerId)).toMatchObject({ code: 5 });
    });
  });
});
