import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { expect, onTestFinished, test } from "vitest";
import { identityOf } from "../../../agent/containerizer/supervisor/ends.ts";
import { digestOf } from "../../../agent/upgrade/installation.ts";
import { resumeUpgrade } from "../../../agent/upgrade/trial.ts";
import { ok } from "../../../worker/std/result.ts";
import { machine, upgraderOn } from "./machine.ts";

const HOUR_MS = 3_600_000;
const REGISTERS = 'setInterval(() => process.send("REGISTERED"), 5);';
const HANGS = "Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);";

function staged(script: string, times = {}) {
  const host = machine();
  const { installation } = host.start();
  const plan = { sha256: digestOf(script), timeoutMs: HOUR_MS, trialMs: HOUR_MS, ...times };
  installation.stage(script);
  installation.write({ state: "STAGED", ...plan });
  return { ...host, installation };
}

test("a candidate that stays registered replaces the agent, which restarts", async () => {
  const { start, files } = staged(REGISTERS, { trialMs: 20 });
  expect(await resumeUpgrade(start())).toBe(75);
  expect(files()).toEqual([REGISTERS]);
  expect(await resumeUpgrade(start())).toBeUndefined();
});

test.each([
  ["exits quietly", "", {}, /exited with status 0/],
  ["crashes later", 'process.send("REGISTERED"); process.kill(process.pid, 9);', {}, /SIGKILL/],
  ["never registers", HANGS, { timeoutMs: 100 }, /did not register .* within 100ms/],
  // On a slow machine it may not get that far.
  ["hangs later", `process.send("REGISTERED"); ${HANGS}`, { timeoutMs: 400, trialMs: 1 }, /400ms/],
])("the old agent runs again if the candidate %s", async (_how, script, times, why) => {
  const { start, files, installation } = staged(script, times);
  expect(await resumeUpgrade(start())).toBeUndefined();
  expect(installation.read()).toEqual({ state: "FAILED", why: expect.stringMatching(why) });
  expect(files()).toEqual(["old"]);
});

test.each([
  ["the master removes the candidate", 'process.send("DISMISSED"); process.exit(20);', 20],
  ["the service is stopped", `process.kill(process.ppid, "SIGHUP"); ${REGISTERS}`, 0],
])("no agent runs after %s", async (_what, script, exitCode) => {
  const { start, files } = staged(script);
  expect(await resumeUpgrade(start())).toBe(exitCode);
  expect(files()).toEqual(["old"]);
});

test("a candidate that was changed on disk is not run", async () => {
  const { start, installation } = staged(REGISTERS);
  installation.stage(HANGS);
  await resumeUpgrade(start());
  expect(installation.read()).toMatchObject({ why: expect.stringContaining("was changed") });
});

test("an agent that the installer has replaced ignores the staged upgrade", async () => {
  const host = staged(REGISTERS);
  writeFileSync(host.file, "by hand");
  expect(await resumeUpgrade(host.start())).toBeUndefined();
  expect(upgraderOn(host, ok("")).status()).toEqual({ sha256: digestOf("by hand") });
  expect(host.files()).toEqual(["by hand"]);
});

test("a start kills the candidate of a dead guard, but not of a live one", async () => {
  const { start, installation, files } = staged(HANGS);
  const orphan = spawn("sleep", ["600"]);
  onTestFinished(() => void orphan.kill());
  const ended = once(orphan, "exit");
  const trial = { state: "ON_TRIAL", candidate: identityOf(orphan.pid) } as const;
  installation.write({ ...trial, guard: identityOf(process.pid) });
  await resumeUpgrade(start());
  expect(installation.read()).toMatchObject(trial);
  installation.write({ ...trial, guard: { bootId: "earlier", pid: process.pid, startTicks: 1 } });
  expect(await resumeUpgrade(start())).toBeUndefined();
  expect(await ended).toEqual([null, "SIGKILL"]);
  expect(files()).toEqual(["old"]);
});

test.each([
  ["not ( JavaScript", "SyntaxError"],
  ['console.log("ok  node\\nFAILED   cgroups  none"); process.exit(1);', "FAILED cgroups none"],
])("a file that fails its check causes no restart: %s", async (script, why) => {
  const host = machine();
  const { begin, failure, restart } = upgraderOn(host, ok(script));
  begin(digestOf(script));
  expect(await failure()).toContain(`failed its check: ${why}`);
  expect(restart).not.toHaveBeenCalled();
  expect(host.files()).toEqual(["old"]);
});
