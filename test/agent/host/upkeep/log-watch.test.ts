import { mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, describe, expect, test } from "vitest";
import type { ExecutorRow, RunRow } from "../../../../agent/core/rows.ts";
import type { AgentState } from "../../../../agent/core/state.ts";
import { sandboxPath } from "../../../../agent/host/sandbox.ts";
import { LogWatch } from "../../../../agent/host/upkeep/upkeep.ts";
import type { Change } from "../../../../worker/std/table.ts";
import { requirement } from "../../../support/require.ts";
import { smallDisk, unmountSmallDisks } from "../../../support/small-disk.ts";

const folders: string[] = [];
afterEach(() => {
  unmountSmallDisks();
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true, force: true });
});

function temporaryDirectory(): string {
  const folder = mkdtempSync(join(tmpdir(), "rimrock-logs-"));
  folders.push(folder);
  return folder;
}

/** Only the rows and fields that it reads. */
function lab(workDirectory: string) {
  const run = new Map<string, RunRow>();
  const executor = new Map<string, ExecutorRow>();
  const state = { run, executor } as unknown as AgentState;
  const rotation = { bytesMax: 1_000_000, filesMax: 1 };
  const watch = new LogWatch({ workDirectory, state, rotation, log: () => {} });
  const place = (id: string) => ({
    ...{ agentId: "a", frameworkId: "f", executorId: id, containerId: id },
  });
  const pathOf = (id: string): string => join(sandboxPath(workDirectory, place(id)), "stdout");
  const write = (id: string, bytes: number): void => {
    mkdirSync(sandboxPath(workDirectory, place(id)), { recursive: true });
    writeFileSync(pathOf(id), Buffer.alloc(bytes, "x"), { flag: "a" });
  };
  const rowOf = <T extends RunRow | ExecutorRow>(id: string, more: object): T =>
    ({ ...place(id), ...more }) as unknown as T;
  return { run, executor, watch, write, rowOf, sizeOf: (id: string) => statSync(pathOf(id)).size };
}

const running = { stage: { state: "RUNNING" } };
const ended = { stage: { state: "ENDED" } };

test("a log is cut when its task has ended, however short it lived", async () => {
  const { watch, write, rowOf, sizeOf } = lab(temporaryDirectory());
  for (const id of ["acknowledged", "forgotten", "entrusted"]) write(id, 3_000_000);
  const change = (id: string, before: object, after: object | undefined): Change => ({
    ...{ table: "run", key: id, before: rowOf(id, before) },
    after: after && rowOf(id, after),
  });
  watch.follow([
    change("acknowledged", running, ended),
    change("forgotten", running, undefined),
    // Its executor goes on writing to that file.
    change("entrusted", { ...running, entrustedBy: "LAUNCH" }, ended),
  ]);
  await watch.idle();
  expect(["acknowledged", "forgotten", "entrusted"].map(sizeOf)).toEqual([
    1_000_000, 1_000_000, 3_000_000,
  ]);
});

test("a custom executor's log is rotated while it runs, and cut when it has ended", async () => {
  const { watch, write, rowOf, sizeOf, executor } = lab(temporaryDirectory());
  const row = rowOf<ExecutorRow>("e", { stage: "RUNNING", process: { state: "SUBSCRIBED" } });
  executor.set("e", row);
  write("e", 1_500_000);
  await watch.rotateAll();
  expect(sizeOf("e")).toBe(0);
  write("e", 1_500_000);
  watch.follow([{ table: "executor", key: "e", before: row, after: undefined }]);
  await watch.idle();
  expect(sizeOf("e")).toBe(500_000);
});

const root = requirement("root");
describe.skipIf(root.missing)(root.title("between two checks"), () => {
  test("only disk use that reaches the log limit triggers a check", async () => {
    const { watch, write, rowOf, sizeOf, run } = lab(
      smallDisk(temporaryDirectory(), { megabytes: 16 }),
    );
    run.set("r", rowOf<RunRow>("r", running));
    await watch.rotateAll();
    write("r", 900_000);
    await watch.checkGrowth();
    write("r", 50_000);
    await watch.checkGrowth();
    expect(sizeOf("r")).toBe(950_000);
    write("r", 1_000_000);
    await watch.checkGrowth();
    expect(sizeOf("r")).toBe(0);
  });
});
