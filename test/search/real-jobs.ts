/** The checker of jobs on a real cluster, whose processes are killed and frozen. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { type Prng, prng } from "../../worker/std/prng.ts";
import {
  endEverything,
  logsOf,
  newFolder,
  startCluster,
  type TestCluster,
} from "../e2e/harness.ts";
import type { Execution } from "../frameworks/jobs/checker/evidence.ts";
import { pick, randomPlans } from "../frameworks/jobs/checker/plans.ts";
import { Users } from "../frameworks/jobs/checker/users.ts";
import { verdictOf } from "../frameworks/jobs/checker/verdict.ts";
import { Client, type Send } from "../simulator/built-ins/client.ts";

const JOBS = 8;
/** Each round has new jobs, so that no history outgrows its limit. */
const ROUND_MS = 300_000;
const SETTLED_WITHIN_MS = 600_000;
const ANSWERED_WITHIN_MS = 120_000;
/** Each process has faults of its own. An agent is unreachable after 75 s. */
const FROZEN_MS: Readonly<Record<string, readonly number[]>> = {
  "control-plane": [7_000, 25_000],
  "front-door": [3_000],
  "agent-1": [10_000, 100_000],
  "agent-2": [10_000],
};

/** Returns the exit code. The seed decides jobs and faults, but not their races. */
export async function searchRealJobs(totalMs: number, firstSeed: number): Promise<number> {
  for (const signal of ["SIGINT", "SIGTERM"])
    process.once(signal, () => endEverything().then(() => process.exit(1)));
  try {
    const args = ["--cpus", "8", "--mem", "2048", "--containerizer", "process"];
    const cluster = await startCluster({ agents: 2, args });
    const rounds = Math.ceil(totalMs / ROUND_MS);
    for (let seed = firstSeed; seed < firstSeed + rounds; seed++) {
      const problems = await playRound(cluster, { seed, endMs: Date.now() + totalMs / rounds });
      if (problems.length === 0) continue;
      console.log([logsOf(cluster.dataDir), ...problems].join("\n"));
      return 1;
    }
    return 0;
  } finally {
    await endEverything();
  }
}

async function playRound(
  cluster: TestCluster,
  { seed, endMs }: Record<"seed" | "endMs", number>,
): Promise<readonly string[]> {
  const random = prng(seed);
  const log = join(newFolder(), "executions");
  writeFileSync(log, "");
  const names = Array.from({ length: JOBS }, (_, at) => `job${at}-${seed}`);
  const client = new Client(sendTo(cluster.url));
  const site = { client, random, cmd: commandOf(log, endMs), nowMs: Date.now, wait };
  const users = new Users(site, randomPlans(random, names, Date.now()));
  await Promise.all([
    users.workUntil(endMs),
    ...Object.keys(FROZEN_MS).map((name) =>
      disturb(cluster, name, prng(random.below(2 ** 32)), endMs),
    ),
  ]);
  for (let problem = await users.unsettled(); problem; problem = await users.unsettled()) {
    if (Date.now() > endMs + SETTLED_WITHIN_MS) return [problem];
    await wait(1_000);
  }
  const executions = executionsIn(log);
  const { dueTimes, problems } = verdictOf(await users.evidence(executions), { hadFaults: true });
  console.log(
    `seed ${seed}: ${dueTimes} due times, ${executions.length} processes, ${problems.length} problems`,
  );
  await users.deleteAll();
  return problems;
}

/** The cluster's supervisor restarts what is killed. The tasks of a frozen agent go on. */
async function disturb(
  cluster: TestCluster,
  name: string,
  random: Prng,
  endMs: number,
): Promise<void> {
  const rest = (ms: number) => wait(Math.max(0, Math.min(ms, endMs - Date.now())));
  const send = (signal: NodeJS.Signals) => {
    const pid = cluster.pidOf(name);
    if (pid === undefined) return;
    console.log(`${new Date().toISOString()} ${signal} to ${name}`);
    process.kill(pid, signal);
  };
  for (;;) {
    await rest(15_000 + random.below(90_000));
    if (Date.now() >= endMs) return;
    const freezes = random.below(3) === 0;
    if (freezes) {
      send("SIGSTOP");
      await rest(pick(random, FROZEN_MS[name] ?? []));
    }
    send(freezes && random.below(2) === 0 ? "SIGCONT" : "SIGKILL");
  }
}

function sendTo(url: string): Send {
  return (path, body) =>
    fetch(url + path, {
      method: body === undefined ? "GET" : "POST",
      headers: { "Content-Type": "application/json" },
      body,
      signal: AbortSignal.timeout(ANSWERED_WITHIN_MS),
    });
}

/** It notes each second that it is alive, and takes a second to obey SIGTERM. */
function commandOf(log: string, endMs: number): string {
  return `
    note() { echo "$$ $MESOS_TASK_ID $CHRONOS_JOB_NAME $CHRONOS_JOB_RUN_TIME $(date +%s%3N) $1" >> '${log}'; }
    trap 'sleep 1; note; exit 143' TERM
    note
    luck=$(od -An -N1 -tu1 /dev/urandom)
    [ "$(date +%s%3N)" -lt ${Math.round(endMs)} ] || luck=0
    for second in $(seq $((luck % 7 == 1 ? 14 : luck % 3))); do sleep 1; note; done
    code=$((luck % 4 == 1 ? 7 : 0))
    note $code
    exit $code`;
}

function executionsIn(log: string): readonly Execution[] {
  const executions = new Map<string, Execution>();
  for (const note of readFileSync(log, "utf8").split("\n")) {
    const [pid, taskId = "", job = "", due, time, code] = note.split(" ");
    // A signal may have ended `date`.
    if (!time) continue;
    const key = `${pid} ${taskId}`;
    const endedMs = Number(time);
    const startedMs = executions.get(key)?.startedMs ?? endedMs;
    const exitCode = code ? Number(code) : undefined;
    executions.set(key, { job, taskId, dueMs: Number(due), startedMs, endedMs, exitCode });
  }
  return [...executions.values()];
}
