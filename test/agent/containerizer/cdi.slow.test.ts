/** Real devices in real containers, through CDI specs. */
import { execFile, execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { ComposingContainerizer } from "../../../agent/containerizer/composing.ts";
import {
  type ContainerSpec,
  describeLaunchError,
  describeTermination,
} from "../../../agent/containerizer/containerizer.ts";
import { DevicePool } from "../../../agent/containerizer/devices/pool.ts";
import { type ImageRegistry, startImageRegistry } from "../../support/image-registry.ts";
import { requirement } from "../../support/require.ts";
import { type Lab, output, run, specOf, start, until } from "./harness.ts";
import { busyboxLayer, inImageLab, STARTERS, startImagesWith } from "./images/image-lab.ts";

const runtimes = requirement("oci-runtimes");
const podman = requirement("podman");
const KIND = "example.com/test";
const ONE = { deviceCounts: { [KIND]: 1 } };

/** Like NVIDIA's hooks, it finds the root in the bundle, and makes links in /usr and in /dev. */
const HOOK = `#!/bin/sh -e
state=$(tr -d ' \\n')
bundle=$(echo "$state" | sed 's/.*"bundle":"\\([^"]*\\)".*/\\1/')
root=$(sed 's/.*"root":{"path":"\\([^"]*\\)".*/\\1/' "$bundle/config.json")
pid=$(echo "$state" | sed 's/.*"pid":\\([0-9]*\\).*/\\1/')
# crun runs the hook from the container's process, and names none.
[ "$pid" = 0 ] || [ -d "/proc/$pid" ]
[ -s "$root/usr/lib/libtest.so.1.2" ]
ln -s libtest.so.1.2 "$root/usr/lib/$1"
mkdir "$root/dev/by-name"
ln -s "../$TARGET" "$root/dev/by-name/link"
`;

const title = runtimes.title("a container with a CDI device, started by %s");
describe.skipIf(runtimes.missing).each(STARTERS)(title, (starter) => {
  let registry: ImageRegistry;
  let image: Pick<ContainerSpec, "image">;
  let folder = "";
  const loops: string[] = [];
  beforeAll(async () => {
    startImagesWith(starter);
    folder = mkdtempSync("/var/tmp/rimrock-cdi-");
    mkdirSync(join(folder, "cdi"));
    writeFileSync(join(folder, "library"), "library\n");
    writeFileSync(join(folder, "hook"), HOOK, { mode: 0o755 });
    for (const word of ["first", "other"]) {
      writeFileSync(join(folder, word), word.padEnd(4_096));
      loops.push(
        execFileSync("losetup", ["-f", "--show", join(folder, word)])
          .toString()
          .trim(),
      );
    }
    registry = await startImageRegistry();
    registry.push("public/shell:1", { layers: [busyboxLayer()], config: { Env: ["PATH=/bin"] } });
    image = { image: { name: `${registry.host}/public/shell:1`, cached: true } };
  });
  afterAll(async () => {
    for (const loop of loops) execFileSync("losetup", ["-d", loop]);
    rmSync(folder, { recursive: true, force: true });
    await registry.close();
  });

  function withSpec(spec: object, check: (lab: Lab) => Promise<void>, shares = 1) {
    const text = JSON.stringify({ cdiVersion: "0.7.0", kind: KIND, ...spec });
    writeFileSync(join(folder, "cdi/test.json"), text);
    return inImageLab(async (lab) => {
      const [kinds, cdiDirectories] = [[{ kind: KIND, shares }], [join(folder, "cdi")]];
      const devices = new DevicePool({ ...lab.options, kinds, cdiDirectories });
      await devices.findDevices();
      const composed = { mesos: lab.containerizer, devices, isDocker: () => false };
      await check({ ...lab, containerizer: new ComposingContainerizer(composed) });
    });
  }
  const single = (containerEdits: object) => ({ devices: [{ name: "0", containerEdits }] });
  const disks = (node: object = {}) => ({
    devices: loops.map((hostPath, at) => ({
      name: String(at),
      containerEdits: {
        env: [`DISK=${at}`],
        deviceNodes: [{ path: "/dev/disks/mine", hostPath, ...node }],
      },
    })),
    containerEdits: { env: ["COMMON=a=b"], additionalGids: [0, 4242] },
  });
  const READ = 'echo "$DISK $COMMON $(head -c 5 /dev/disks/mine) $(id -G)"';

  test.each([
    ["an image", "app", "1235 1300 4242"],
    ["the host's files", "nobody", "65534 4242"],
  ])("reads only its own disk, as a user with %s", (what, user, groups) =>
    withSpec(disks(), async (lab) => {
      const over = { ...ONE, ...(what === "an image" && image), user };
      const first = await start(lab, `${READ}; sleep 1000`, over);
      await until("it prints", () => output(first, "stdout") !== "");
      expect(output(first, "stdout")).toBe(`0 a=b first ${groups}\n`);
      expect((await run(lab, READ, over)).stdout).toBe(`1 a=b other ${groups}\n`);
      const session = { inside: first.containerId, user, sandboxDirectory: first.sandboxDirectory };
      const nested = await start(lab, READ, session);
      await lab.containerizer.wait(nested.containerId);
      expect(output(first, "stdout")).toBe(`0 a=b first ${groups}\n`.repeat(2));
      expect((await run(lab, "echo /dev/disks* /dev/loop* $DISK")).stdout).toBe(
        "/dev/disks* /dev/loop*\n",
      );
    }),
  );

  test("cannot write to a device that its spec makes read-only", () =>
    withSpec(disks({ permissions: "r" }), async (lab) => {
      const spec = specOf(lab, "head -c 5 /dev/disks/mine; echo x >/dev/disks/mine", ONE);
      const launched = await lab.containerizer.launch(spec);
      if (launched.ok) {
        await lab.containerizer.wait(spec.containerId);
        expect(output(spec, "stdout")).toBe("first");
        expect(output(spec, "stderr")).toContain("Operation not permitted");
      } else expect(describeLaunchError(launched.error)).toContain("need cgroup v1");
    }));

  test("shares /dev/fuse with as many others as the agent allows", () =>
    withSpec(
      single({ deviceNodes: [{ path: "/dev/fuse" }] }),
      async (lab) => {
        const open = "exec 3<>/dev/fuse && stat -c %t:%T /dev/fuse && sleep 1000";
        for (const over of [ONE, { ...ONE, ...image }]) {
          const spec = await start(lab, open, over);
          await until("it opens", () => output(spec, "stdout") === "a:e5\n");
        }
        const third = await lab.containerizer.launch(specOf(lab, "true", ONE));
        expect(third).toMatchObject({ error: { why: `only 0 of 2 devices of ${KIND} are free` } });
      },
      2,
    ));

  test.each([
    ["the host's numbers over stale ones", { path: "/dev/fuse", major: 1, minor: 5 }, "a:e5"],
    ["those of hostPath", { path: "/dev/x", hostPath: "/dev/fuse", type: "c", major: 1 }, "a:e5"],
    [
      "its own where the host has no node",
      { path: "/dev/x", type: "c", major: 1, minor: 5 },
      "1:5",
    ],
    ["the disk that it renames", { path: "/dev/loop0", type: "b", major: 7, minor: 99 }, "7:63"],
  ])("gets %s", (_, node, numbers) =>
    withSpec(single({ deviceNodes: [node] }), async (lab) => {
      expect((await run(lab, `stat -c %t:%T ${node.path}`, ONE)).stdout).toBe(`${numbers}\n`);
    }),
  );

  const library = () => ({
    mounts: [
      {
        hostPath: join(folder, "library"),
        containerPath: "/usr/lib/libtest.so.1.2",
        options: ["ro", "nosuid", "nodev", "rbind", "rprivate"],
      },
      { hostPath: "tmpfs", containerPath: "/scratch", type: "tmpfs", options: ["size=64k"] },
    ],
    hooks: [
      {
        ...{ hookName: "createContainer", path: join(folder, "hook") },
        ...{ args: ["hook", "libtest.so"], env: ["TARGET=zero"] },
      },
    ],
  });

  test.each([false, true])("gets mounts and hooks; its root is read-only: %s", (isReadOnly) =>
    withSpec({ ...single({ env: ["A=1"] }), containerEdits: library() }, async (lab) => {
      const command = `cat /usr/lib/libtest.so; head -c 3 /dev/by-name/link | wc -c
        grep -c ' /scratch tmpfs .*size=64k' /proc/mounts
        touch /usr/lib/libtest.so || echo fixed; touch /new || echo read-only`;
      const over = { ...ONE, image: { ...image.image, overrides: { isReadOnly } } };
      // The second container must not find the first one's links.
      for (let round = 0; round < 2; round++) {
        const { stdout, termination } = await run(lab, command, over);
        expect(describeTermination(termination)).toBe("Command exited with status 0");
        expect(stdout).toBe(`library\n3\n1\nfixed\n${isReadOnly ? "read-only\n" : ""}`);
      }
    }),
  );

  test.skipIf(podman.missing)(podman.title("gets what Podman gives the same image"), () => {
    // Without `fileMode`, Podman 4 uses 666, and the agent the mode of the host's node.
    const containerEdits = { ...library(), env: ["COMMON=a=b"] };
    const spec = { ...disks({ fileMode: 0o640 }), containerEdits };
    return withSpec({ ...spec, cdiVersion: "0.5.0" }, async (lab) => {
      const command = `stat -c '%F %t:%T %a %u:%g' /dev/disks/*; head -c 5 /dev/disks/mine
        echo " $DISK $COMMON"; cat /usr/lib/libtest.so; readlink /dev/by-name/link
        grep -e libtest -e /scratch /proc/mounts | busybox cut -d ' ' -f 2-4 | busybox sort`;
      const ours = await run(lab, command, { ...ONE, ...image });
      expect(ours.stdout).toMatch(/^block special file .*\nfirst 0 a=b\nlibrary\n..\/zero\n/);
      // Podman reads specs only in the usual directories, and keeps state in /run.
      const script = `mount -t tmpfs run /run; mkdir /run/cdi; cp "$1"/cdi/* /run/cdi; shift; exec "$@"`;
      const store = ["--root", join(lab.directory, "podman"), "--storage-driver=vfs"];
      const engine = ["--runtime=runc", "--cgroup-manager=cgroupfs", "--events-backend=none"];
      const flags = ["--rm", "--network=host", "--tls-verify=false", `--device=${KIND}=0`];
      const limits = ["--ulimit=nofile=1024:1024", "--ulimit=nproc=1024:1024"];
      const theirs = await promisify(execFile)("unshare", [
        ...["--mount", "sh", "-ec", script, "sh", folder, "podman", ...store, ...engine],
        ...["run", ...flags, ...limits, image.image.name, "sh", "-c", command],
      ]);
      expect(ours.stdout).toBe(theirs.stdout);
    });
  });

  test("runs no hook against the host's files", () => {
    const marker = join(folder, "marker");
    const hook = { hookName: "createContainer", path: "/bin/touch", args: ["touch", marker] };
    return withSpec(single({ env: ["A=1"], hooks: [hook] }), async (lab) => {
      expect((await run(lab, "echo $A", ONE)).stdout).toBe("1\n");
      expect(existsSync(marker)).toBe(false);
    });
  });

  test.each([
    [
      "echo 'no libcuda' >&2; exit 3",
      /^The CDI hook \/bin\/sh -c failed with status 3: no libcuda/,
    ],
    ["sleep 1000", /^The CDI hook \/bin\/sh -c failed with status 137: .*timeout/],
  ])("does not start after the hook %s", (script, message) => {
    const hook = { hookName: "createContainer", path: "/bin/sh", args: ["sh", "-c", script] };
    const timeout = script.startsWith("sleep") ? 1 : undefined;
    return withSpec(single({ hooks: [{ ...hook, timeout }] }), async (lab) => {
      const { termination, stdout } = await run(lab, "echo ran", { ...ONE, ...image });
      expect(termination).toEqual({ kind: "NOT_STARTED", message: expect.stringMatching(message) });
      expect(stdout).toBe("");
    });
  });

  test.each([
    [{ deviceNodes: [{ path: "/dev/absent" }] }, "/dev/absent, which does not exist"],
    [{ deviceNodes: [{ path: "/dev/null", type: "b" }] }, "is not a device of the stated type"],
    [{ deviceNodes: [{ path: "/dev/../x", hostPath: "/dev/null" }] }, "a device node outside /dev"],
    [{ mounts: [{ hostPath: "/absent", containerPath: "/a" }] }, "/absent, which does not exist"],
    [{ mounts: [{ hostPath: "/usr", containerPath: "/proc/a" }] }, "a mount in /proc"],
    [{ hooks: [{ hookName: "poststop", path: "/bin/true" }] }, "the edit 'poststop hook'"],
    [{ intelRdt: { closID: "a" } }, "the edit 'intelRdt'"],
  ])("is refused with %j, and frees the device", (edits, message) =>
    withSpec(single(edits), async (lab) => {
      for (let round = 0; round < 2; round++) {
        const launched = await lab.containerizer.launch(specOf(lab, "true", { ...ONE, ...image }));
        expect(launched.ok ? "" : describeLaunchError(launched.error)).toContain(message);
      }
    }),
  );

  test("may lock unlimited memory if the device is for RDMA, unless it sets a limit", () =>
    withSpec(
      single({ deviceNodes: [{ path: "/dev/infiniband/uverbs0", hostPath: "/dev/null" }] }),
      async (lab) => {
        const { stdout, termination } = await run(lab, "ulimit -l", ONE);
        // Root in a container may lack CAP_SYS_RESOURCE, which is bit 24.
        const [, mask] = /CapEff:\s*(\w+)/.exec(readFileSync("/proc/self/status", "utf8")) ?? [];
        const hard = execFileSync("sh", ["-c", "ulimit -H -l"]).toString();
        if ((BigInt(`0x${mask}`) >> 24n) & 1n || hard === "unlimited\n")
          expect(stdout).toBe("unlimited\n");
        else expect(describeTermination(termination)).toMatch(/Failed to set rlimits.*MEMLOCK/);
        const processLimits = [{ name: "memlock", amounts: { soft: 4_096n, hard: 4_096n } }];
        expect((await run(lab, "ulimit -l", { ...ONE, processLimits })).stdout).toBe("4\n");
      },
    ));
});
