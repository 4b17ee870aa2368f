/** Counts that decide what a launch costs. */
import { basename } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { mountTables } from "../../../agent/containerizer/cgroups/space/mount-table.ts";
import { generatedId } from "../../../agent/containerizer/containerizer.ts";
import { commandLine } from "../../../agent/containerizer/supervisor/command-line.ts";
import { findHostTools } from "../../../agent/containerizer/supervisor/host-tools.ts";
import {
  ProcessTable,
  readProcess,
} from "../../../agent/containerizer/supervisor/process-table.ts";
import { SpareDemand } from "../../../agent/containerizer/supervisor/spare-demand.ts";
import { DEFAULT_PATH } from "../../../agent/core/container-spec.ts";
import { assert, defined } from "../../../worker/std/assert.ts";

const tools = await findHostTools();

function lineWith(variables: Readonly<Record<string, string>>) {
  assert(tools.ok, "the host has the tools");
  const line = commandLine({
    spec: {
      containerId: generatedId("cost"),
      command: { shell: true, value: "true" },
      environment: { PATH: DEFAULT_PATH, MESOS_SANDBOX: "/s", ...variables },
      sandboxDirectory: "/s",
      limits: { cpusRequest: 1_000 },
    },
    account: undefined,
    home: "/root",
    entry: { joinFiles: [], privileges: ["--no-new-privs"] },
    tools: { ...tools.value, shellKind: "OTHER", setpriv: "/bin/setpriv" },
  });
  assert(line.ok, "the command is valid");
  const { argv, exported } = line.value;
  return {
    exported,
    programs: argv.filter((word) => word[0] === "/").map((path) => basename(path)),
  };
}

test("setpriv runs the command directly if no variable can affect it", () => {
  expect(lineWith({ PORT0: "1", HOST: "h" }).programs).toEqual(["setpriv", "sh"]);
});

test.each(["LD_PRELOAD", "PATH", "HOSTALIASES", "HOME", "X_MESOS_A"])(
  "%s is hidden from setpriv, at the cost of a shell",
  (name) => {
    const { programs, exported } = lineWith({ [name]: `${DEFAULT_PATH}\nMESOS_A=` });
    expect(programs).toEqual(["setpriv", "sh", "sh"]);
    expect(exported.filter((variable) => !variable.startsWith("RIMROCK_ENV_"))).toEqual([]);
  },
);

test("an ordinary task mounts only what no other task may share", () => {
  const sandbox = { source: "s", target: "/work/s", readOnly: false };
  const { own } = mountTables({
    ...{ isOrdinary: true, ownProcesses: true, guarded: ["/proc/sys"] },
    systemMounts: [{ path: "/sys", options: ["rw"] }],
    ...{ readOnlyFiles: ["/usr/bin/mount"], fixedFolders: ["/etc"] },
    ownFiles: [{ path: "/etc/rimrock", isFolder: true }],
    devices: [{ source: "/dev/null", target: "/work/dev/null", readOnly: false }],
    ...{ deviceFolder: "/work/dev", sharedMemory: { bytes: undefined } },
    ...{ volumes: [], volumesInTemporaryFolder: [], temporaryFolder: "s/.tmp" },
    ...{ hidden: "/work", exposed: [sandbox] },
  });
  const targets = own.match(/(?<=^\S+ )\S+/gm)?.map((path) => path.replace("/./", "/"));
  expect(targets?.join(" ")).toBe("/dev/pts /dev/shm /proc /proc/sys /tmp /work /work/s");
});

test("a scan reads a known process only if one of its callers may need it", async () => {
  const table = new ProcessTable();
  const { startTicks } = defined(readProcess(process.pid), "this process runs");
  const reads = async (since: number) =>
    (await table.snapshot(since)).some(({ pid }) => pid === process.pid);
  expect(await reads(startTicks + 1)).toBe(true);
  // The kernel may evict an inode at any time, which costs one more read.
  await expect.poll(() => reads(startTicks + 1)).toBe(false);
  expect(await Promise.all([reads(startTicks), reads(startTicks + 1)])).toEqual([true, true]);
});

function demandAfter(launches: number, usual = 2) {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const demand = new SpareDemand(usual);
  const made: number[] = [];
  for (let n = 0; n < launches; n++) demand.launched();
  demand.settled(() => made.push(demand.toMake));
  return { demand, made };
}

test.each([
  [4, 2, [2]],
  [5, 2, [2, 5, 2]],
  [500, 2, [2, 32, 2]],
  [20, 0, []],
])("after %i launches, %i usual spares become %j", (launches, usual, expected) => {
  const { made } = demandAfter(launches, usual);
  vi.runAllTimers();
  expect(made).toEqual(expected);
});

test("a launch stops the making of extra spares, but they are kept", () => {
  const { demand } = demandAfter(20);
  vi.advanceTimersToNextTimer();
  demand.launched();
  expect([demand.toMake, demand.toKeep]).toEqual([2, 20]);
});
