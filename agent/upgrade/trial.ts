/**
 * The second half of an upgrade. The old agent starts, finds a staged candidate, and becomes its
 * guard: it runs the candidate as a child, on the real work directory. So going back relies on no
 * code of the new release, and a reboot during the trial goes back too.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { shortDigest } from "../../worker/protocol/agents/agent-upgrade.ts";
import { formatDuration } from "../../worker/std/duration.ts";
import { identityOf, isAlive } from "../containerizer/supervisor/ends.ts";
import { signalProcess } from "../containerizer/supervisor/isolation.ts";
import type { ProcessIdentity } from "../containerizer/supervisor/records.ts";
import { RESTART_WANTED } from "../host/exit-codes.ts";
import type { Log } from "../host/log.ts";
import { DISMISSED, REGISTERED, TRIAL_VARIABLE } from "../host/on-trial.ts";
import { errnoOf, ignoreErrors } from "../system/files.ts";
import { stopSignals } from "../system/hang-up.ts";
import type { Installation, TrialPlan } from "./installation.ts";

/** How this process was started. The candidate gets the same. */
export interface Invocation {
  readonly nodeArgs: readonly string[];
  readonly args: readonly string[];
  readonly env: NodeJS.ProcessEnv;
}

export interface UpgradeContext {
  readonly installation: Installation;
  readonly invocation: Invocation;
  /** Why this machine does not upgrade, as a clause. */
  readonly obstacle: string | undefined;
  /** What the operator should do after an upgrade. */
  readonly warning?: string;
  readonly log: Log;
}

type Verdict =
  | { readonly type: "PASSED" }
  | { readonly type: "FAILED"; readonly why: string }
  | { readonly type: "STOPPED"; readonly exitCode: number };

/** Time from SIGTERM to SIGKILL. */
const STOP_MS = 5_000;
const POLL_MS = 20;
const INTERRUPTED = "the agent or its machine was stopped while the new version was being tested";

/** Returns this process's exit code, or undefined if it should run as the agent. */
export async function resumeUpgrade(context: UpgradeContext): Promise<number | undefined> {
  const { installation, log } = context;
  const record = installation.read();
  if (record === undefined || record.state === "FAILED") return undefined;
  if (record.state === "ON_TRIAL") {
    // This is a second agent on the work directory, which the lock will refuse.
    if (record.guard && isAlive(record.guard)) return undefined;
    if (record.candidate) await killOrphan(record.candidate);
    installation.giveUp(INTERRUPTED);
    return undefined;
  }
  const verdict = await tryCandidate(context, record).catch((cause) =>
    failed(`the new agent cannot be installed: ${errnoOf(cause)}`),
  );
  if (verdict.type === "PASSED") {
    log(`agent version ${shortDigest(record.sha256)} passed its test run, and is now installed`);
    return RESTART_WANTED;
  }
  installation.giveUp(verdict.type === "FAILED" ? verdict.why : INTERRUPTED);
  return verdict.type === "STOPPED" ? verdict.exitCode : undefined;
}

function failed(why: string): Verdict {
  return { type: "FAILED", why };
}

async function tryCandidate(context: UpgradeContext, plan: TrialPlan): Promise<Verdict> {
  const { installation, invocation, obstacle, log } = context;
  const { candidateFile } = installation;
  if (obstacle !== undefined) return failed(obstacle);
  const changed = failed(`${candidateFile} was changed or removed after its download`);
  if (!installation.hasCandidate(plan.sha256)) return changed;
  const record = { state: "ON_TRIAL", guard: identityOf(process.pid) } as const;
  // Written first, so that a candidate that crashes the machine gets no second try.
  installation.write(record);
  log(`starting a test run of agent version ${shortDigest(plan.sha256)}`);
  const argv = [...invocation.nodeArgs, candidateFile, ...invocation.args];
  const child = spawn(process.execPath, argv, {
    env: { ...invocation.env, [TRIAL_VARIABLE]: "yes" },
    stdio: ["ignore", "inherit", "inherit", "ipc"],
  });
  const watched = watch(child, plan);
  ignoreErrors(() => installation.write({ ...record, candidate: identityOf(child.pid) }));
  const verdict = await watched;
  if (verdict.type !== "PASSED") return verdict;
  if (!installation.hasCandidate(plan.sha256)) return changed;
  installation.commit();
  return verdict;
}

/** Resolves once the child has exited, and so has released the work directory. */
function watch(child: ChildProcess, { timeoutMs, trialMs }: TrialPlan): Promise<Verdict> {
  let verdict: Verdict | undefined;
  let registeredMs: number | undefined;
  let isDismissed = false;
  const end = (reached: Verdict): void => {
    verdict = reached;
    clearTimeout(silence);
    child.kill(reached.type === "FAILED" ? "SIGKILL" : "SIGTERM");
    setTimeout(() => child.kill("SIGKILL"), STOP_MS).unref();
  };
  const silence = setTimeout(() => {
    const what =
      registeredMs === undefined
        ? "did not register and receive a request from the master within"
        : "was unresponsive or disconnected for";
    end(failed(`the new agent ${what} ${formatDuration(timeoutMs)}`));
  }, timeoutMs);
  const stop = (): void => end({ type: "STOPPED", exitCode: 0 });
  const endTasks = (): void => void child.kill("SIGUSR1");
  for (const signal of stopSignals()) process.on(signal, stop);
  process.on("SIGUSR1", endTasks);
  child.on("message", (message) => {
    isDismissed ||= message === DISMISSED;
    if (message !== REGISTERED || verdict !== undefined) return;
    silence.refresh();
    registeredMs ??= performance.now();
    if (!isDismissed && performance.now() - registeredMs >= trialMs) end({ type: "PASSED" });
  });
  child.on("error", (cause) => {
    verdict ??= failed(`the new agent cannot be started: ${errnoOf(cause)}`);
  });
  return new Promise((resolve) => {
    child.once("close", (code, signal) => {
      clearTimeout(silence);
      for (const name of stopSignals()) process.off(name, stop);
      process.off("SIGUSR1", endTasks);
      if (isDismissed) return resolve({ type: "STOPPED", exitCode: code ?? 1 });
      resolve(verdict ?? failed(`the new agent exited with ${signal ?? `status ${code}`}`));
    });
  });
}

/** A candidate that hangs does not notice its guard's death, and keeps the work directory. */
async function killOrphan(candidate: ProcessIdentity): Promise<void> {
  for (let waitedMs = 0; waitedMs < STOP_MS && isAlive(candidate); waitedMs += POLL_MS) {
    signalProcess(candidate.pid, "SIGKILL");
    await sleep(POLL_MS);
  }
}
