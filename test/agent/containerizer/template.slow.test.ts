/** Containers copy their common mounts from a template, which must never show an outdated host. */
import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { describeLaunchError } from "../../../agent/containerizer/containerizer.ts";
import { findProgram } from "../../../agent/containerizer/supervisor/host-tools.ts";
import { readProcess } from "../../../agent/containerizer/supervisor/process-table.ts";
import { Templates } from "../../../agent/containerizer/supervisor/template.ts";
import { ignoreErrors } from "../../../agent/system/files.ts";
import { ok } from "../../../worker/std/result.ts";
import { requirement } from "../../support/require.ts";
import { cleanUp, temporaryDirectory } from "../host/agent-process.ts";
import { launchedByAnAgentThatDied } from "./checks/recovery.ts";
import { inLab, output, run, start, until } from "./harness.ts";

afterAll(() => cleanUp());

const need = requirement("cgroups");
const STRICT = { user: "nobody", confinement: { hostPaths: [] } };

/** Outside /tmp, of which a container has its own. */
function hostFolder() {
  const folder = fs.mkdtempSync("/var/tmp/rimrock-template-");
  fs.chmodSync(folder, 0o755);
  onTestFinished(() => fs.rmSync(folder, { recursive: true }));
  return folder;
}

function mountAt(folder, ...options) {
  fs.mkdirSync(folder, { recursive: true });
  execFileSync("mount", ["-t", "tmpfs", ...options, "rimrock-test", folder]);
  const unmount = () => execFileSync("umount", ["-l", folder], { stdio: "ignore" });
  onTestFinished(() => void ignoreErrors(unmount));
  return unmount;
}

const namespaceOf = (pid) => ignoreErrors(() => fs.readlinkSync(`/proc/${pid}/ns/mnt`));
const recordOf = (lab, { containerId }, suffix) =>
  fs.readFileSync(join(lab.options.runtimeDirectory, containerId + suffix), "utf8");
const loggerOf = (lab, spec) => Number(recordOf(lab, spec, ".logger").split(" ")[1]);
const openNamespaces = () =>
  fs
    .readdirSync("/proc/self/fd")
    .map((name) => ignoreErrors(() => fs.readlinkSync(`/proc/self/fd/${name}`)))
    .filter((target) => target?.startsWith("mnt:"));
// Earlier test files in this process may still hold namespaces.
const ofOtherFiles = openNamespaces();
const heldNamespaces = () => openNamespaces().filter((it) => !ofOtherFiles.includes(it));

/** Leaves a template, idle loggers and spares behind, for the next launch to use. */
async function warmUp(lab, over = {}) {
  await run(lab, "true", over);
  const spares = join(lab.options.runtimeDirectory, ".spares");
  const isWaiting = (name) =>
    name.endsWith(".started") &&
    ignoreErrors(() => fs.readFileSync(join(spares, name), "utf8").split("\n").length) === 3;
  await until("spares wait", () => fs.readdirSync(spares).filter(isWaiting).length === 2);
}

/** More launches than there are spares, so that some start a fresh supervisor. */
async function outputs(lab, command, over = {}) {
  const ran = await Promise.all([1, 2, 3, 4].map(() => run(lab, command, over)));
  return [...new Set(ran.map(({ stdout }) => stdout))];
}

describe.skipIf(need.missing)(need.title("containers from a template"), () => {
  test("mount only what is their own", () =>
    inLab("cgroups", async (lab) => {
      const spec = await start(lab, "true");
      expect(recordOf(lab, spec, ".mounts")).not.toMatch(/\/sys\/fs|\/dev\/null|\/usr\//);
      await lab.containerizer.wait(spec.containerId);
    }));

  test("share no terminals, shared memory or /proc while they run", () =>
    inLab("cgroups", async (lab) => {
      const command = "stat -c %d /dev/pts /dev/shm /proc; sleep 60";
      const specs = await Promise.all([1, 2, 3].map(() => start(lab, command)));
      const devices = () => specs.flatMap((spec) => output(spec, "stdout").match(/\d+\n/g) ?? []);
      await until("they run", () => devices().length === 9);
      expect(new Set(devices()).size).toBe(9);
      const mounts = fs.readFileSync(`/proc/${loggerOf(lab, specs[0])}/mountinfo`, "utf8");
      expect(mounts).not.toMatch(/ rimrock-(?:pts|shm|proc) | shared:/);
    }));

  test.each([
    ["private", {}],
    ["shared", {}],
    ["private", STRICT],
    ["shared", STRICT],
  ])("see what the host mounts and unmounts below a %s mount (%j)", (propagation, over) =>
    inLab("cgroups", async (lab) => {
      fs.chmodSync(lab.directory, 0o755);
      const parent = hostFolder();
      mountAt(parent, `--make-${propagation}`, "-o", "mode=755");
      const place = join(parent, "late");
      await warmUp(lab, over);
      const unmount = mountAt(place);
      fs.writeFileSync(join(place, "file"), "mounted\n");
      const command = `cat ${place}/file && touch ${place}/$RIMROCK_CONTAINER_ID && echo written`;
      const seen = over === STRICT ? "mounted\n" : "mounted\nwritten\n";
      expect(await outputs(lab, command, over)).toEqual([seen]);
      await warmUp(lab, over);
      unmount();
      expect(await outputs(lab, `ls ${place} && echo empty`, over)).toEqual(["empty\n"]);
    }),
  );

  test("receive the host's later mounts while they run", () =>
    inLab("cgroups", async (lab) => {
      const parent = hostFolder();
      mountAt(parent, "--make-shared");
      const file = join(parent, "late/file");
      const spec = await start(lab, `echo up; until cat ${file}; do sleep 0.02; done`);
      await until("it runs", () => output(spec, "stdout") !== "");
      mountAt(join(parent, "late"));
      fs.writeFileSync(file, "");
      expect(await lab.containerizer.wait(spec.containerId)).toMatchObject({ code: 0 });
    }));

  const replacements = {
    "renamed over": (file) => {
      fs.writeFileSync(`${file}.new`, "secret\n");
      fs.renameSync(`${file}.new`, file);
    },
    "deleted and written again": (file) => {
      fs.rmSync(file);
      fs.writeFileSync(file, "secret\n");
    },
    "in a directory that was swapped": (file) => {
      fs.renameSync(join(file, ".."), join(file, "../../old"));
      fs.mkdirSync(join(file, ".."));
      fs.writeFileSync(file, "secret\n");
    },
  };

  test.each(Object.keys(replacements))("cannot read a protected file that is %s", (how) =>
    inLab("cgroups", async (plain) => {
      const file = join(hostFolder(), "config/token");
      fs.mkdirSync(join(file, ".."));
      fs.writeFileSync(file, "secret\n");
      const lab = { ...plain, containerizer: plain.create({ ...plain.options, ownFiles: [file] }) };
      await warmUp(lab);
      replacements[how](file);
      expect(await outputs(lab, `cat ${file} || echo denied`)).toEqual(["denied\n"]);
    }),
  );

  test("get their devices after the directory behind /dev was deleted", () =>
    inLab("cgroups", async (lab) => {
      await warmUp(lab);
      fs.rmSync(`${lab.options.runtimeDirectory}.devices`, { recursive: true });
      expect(await outputs(lab, "test -c /dev/zero && echo there")).toEqual(["there\n"]);
    }));

  test("start after every process in the template was killed", () =>
    inLab("cgroups", async (lab) => {
      await warmUp(lab);
      const held = heldNamespaces();
      const inside = fs.readdirSync("/proc").filter((pid) => held.includes(namespaceOf(pid)));
      expect(inside).not.toEqual([]);
      for (const pid of inside) ignoreErrors(() => process.kill(Number(pid), "SIGKILL"));
      const isDead = (pid) => ["Z", undefined].includes(readProcess(Number(pid))?.state);
      await until("they are dead", () => inside.every(isDead));
      const ran = await Promise.all([1, 2, 3, 4].map(() => run(lab, "touch /dev/x")));
      for (const { termination } of ran) expect(termination).toMatchObject({ code: 1 });
    }));

  test("leave none open if the agent stops just as a spare is due", () =>
    inLab("cgroups", async (lab) => {
      const original = setImmediate;
      let isDue = false;
      const spy = vi.spyOn(globalThis, "setImmediate").mockImplementation((work, ...args) => {
        if (!new Error().stack?.includes("refill")) return original(work, ...args);
        lab.containerizer.close();
        isDue = true;
        return original(work);
      });
      onTestFinished(() => spy.mockRestore());
      await run(lab, "true");
      await until("a spare is due", () => isDue);
      // Nothing signals that no template is being made, so allow time for one.
      await sleep(300);
      expect(heldNamespaces()).toEqual([]);
    }));

  test("outlive a killed agent, and the template ends with the last of them", () =>
    inLab("cgroups", async (lab) => {
      const [spec] = await launchedByAnAgentThatDied(lab, ["sleep 60"]);
      const template = namespaceOf(loggerOf(lab, spec));
      expect([undefined, namespaceOf("self")]).not.toContain(template);
      const inside = fs.readdirSync("/proc").filter((pid) => namespaceOf(pid) === template);
      const { containers } = await lab.containerizer.recover([spec]);
      expect(containers).toMatchObject([{ state: "RUNNING" }]);
      await lab.containerizer.remove(spec.containerId);
      await until("it is empty", () => inside.every((pid) => namespaceOf(pid) !== template));
    }));
});

describe.skipIf(need.missing)(need.title("a template"), () => {
  function setUp(table, over = {}) {
    const directory = temporaryDirectory();
    const templates = new Templates(directory);
    onTestFinished(() => templates.close());
    const found = ["unshare", "nsenter", "mount"].map((name) => [name, findProgram(name)]);
    const plan = { table, paths: [], programs: { ...Object.fromEntries(found), ...over } };
    const use = (work = (template) => template) => templates.use(plan, async (it) => ok(work(it)));
    return { directory, templates, use };
  }

  test("is made once for concurrent launches, and leaves no file or descriptor", async () => {
    const { directory, templates, use } = setUp(`none ${temporaryDirectory()} tmpfs ro 0 0\n`);
    // Another process may change the host's mounts between the two calls.
    const pair = async () => new Set((await Promise.all([use(), use()])).map((it) => it.value));
    await expect.poll(async () => (await pair()).size).toBe(1);
    templates.close();
    expect([fs.readdirSync(directory), heldNamespaces()]).toEqual([[], []]);
  });

  test("stays open for a launch that is waiting when it is retired", async () => {
    const { templates, use } = setUp(`none ${temporaryDirectory()} tmpfs ro 0 0\n`);
    const used = use(() => heldNamespaces().length);
    templates.close();
    expect([await used, heldNamespaces()]).toEqual([ok(1), []]);
  });

  test("that cannot be mounted fails the launch with the reason, and is tried again", async () => {
    const target = join(temporaryDirectory(), "absent");
    const { use } = setUp(`none ${target} tmpfs ro 0 0\n`);
    expect(describeLaunchError((await use()).error)).toMatch(/its mounts: .*absent.*not exist/);
    expect(heldNamespaces()).toEqual([]);
    fs.mkdirSync(target);
    expect((await use()).ok).toBe(true);
  });

  test.each([
    ["/bin/false", /false exited with status 1/],
    ["/nonexistent", /nonexistent is not installed/],
  ])("whose namespace %s cannot create fails the launch", async (unshare, message) => {
    const { use } = setUp("", { unshare });
    expect(describeLaunchError((await use()).error)).toMatch(message);
  });
});
