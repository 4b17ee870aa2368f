import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import type { RecoveredContainer } from "../../../agent/containerizer/containerizer.ts";
import { ContainerFiles } from "../../../agent/dns/container-files.ts";
import * as mounts from "../../../agent/dns/remount.ts";
import type { TaskServer } from "../../../agent/dns/task-server.ts";
import { err } from "../../../worker/std/result.ts";

test("a resolv.conf that cannot be mounted is not tried again in every round", async () => {
  const workDirectory = mkdtempSync(join(tmpdir(), "rimrock-test-"));
  const remount = vi.spyOn(mounts, "remount").mockResolvedValue(err("no mount point"));
  onTestFinished(() => {
    remount.mockRestore();
    rmSync(workDirectory, { recursive: true });
  });
  mkdirSync(join(workDirectory, "resolvers/a"), { recursive: true });
  writeFileSync(join(workDirectory, "resolvers/a/notes.json"), '{"seesHost":true}');
  const server = { host: { settings: {} }, gateway: { configure() {} } } as unknown as TaskServer;
  const files = new ContainerFiles({ server, workDirectory, log() {} });
  await files.recover([{ containerId: "a", state: "RUNNING", pid: 1 } as RecoveredContainer]);
  await setImmediate();
  remount.mockClear();
  for (let round = 0; round < 100; round++) {
    files.repair("");
    await setImmediate();
  }
  expect(remount).toHaveBeenCalledTimes(1);
});
