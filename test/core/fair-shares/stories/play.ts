/** Runs a story on the production control plane and built-in frameworks, on virtual time. */
import { prng } from "../../../../worker/std/prng.ts";
import { type ScriptedCluster, startCluster } from "../../../frameworks/support/cluster.ts";
import { type Attempt, isActive, type Queue, type Story, totalOf } from "./story.ts";

const START_MS = Date.UTC(2026, 0, 1);
const QUEUED_RUNS = 3;

/** `withoutOptions` sets no policy options or people's limits, for a commit that lacks them. */
export async function playStory(story: Story, { withoutOptions = false } = {}): Promise<Attempt[]> {
  const { agents, queues, toSeconds, restartSeconds = [], seed = 1 } = story;
  const random = prng(seed);
  const cluster = await startCluster({
    agents: agents.map(({ cpus, mem, gpus }) => ({
      resources: `cpus:${cpus};mem:${mem};disk:100000;ports:[31000-32000]${gpus ? `;gpus:${gpus}` : ""}`,
    })),
    // No agent fails here, and their heartbeats would cost most of the time of a long story.
    settings: { agentPing: { timeoutMs: 3_600_000, maxTimeouts: 5 } },
    nowMs: START_MS,
    seed,
  });
  await configure(cluster, story);
  if (!withoutOptions) await setOptions(cluster, story);

  const { clock } = cluster.plane;
  const now = () => (clock.nowMs - START_MS) / 1_000;
  // The test's own requests are made between the clock's actions, because they settle the cluster.
  const chores: (() => Promise<unknown>)[] = [];
  const schedule = (seconds: number, chore: () => Promise<unknown>) =>
    clock.at(START_MS + seconds * 1_000, () => chores.push(chore));
  const attempts = new Map<object, Attempt>();
  /** The members of a gang end together. */
  const lengths = new Map<string, number>();
  cluster.onLaunch = (task) => {
    const { value, environment } = task.info.command;
    const at = Number(/queue(\d+)/.exec(value)[1]);
    const queue = queues[at];
    const runId = environment?.variables?.find(({ name }) => name === "RIMROCK_RUN_ID")?.value;
    const drawn = (queue.seconds ?? Infinity) * (0.7 + 0.6 * random.next());
    if (queue.kind === "runs" && !lengths.has(runId)) {
      lengths.set(runId, drawn);
      if (queue.seconds) chores.push(() => submit(cluster, queue, at));
    }
    const end = Math.ceil(now() + (lengths.get(runId) ?? drawn));
    const [agent, gang] = [cluster.agents.indexOf(task.agent), queue.members && runId];
    attempts.set(task, { queue, agent, gang, start: now(), end });
    task.run();
    if (end < toSeconds) clock.at(START_MS + end * 1_000, () => task.end("TASK_FINISHED"));
  };
  cluster.onKill = (task) => {
    const attempt = attempts.get(task);
    if (attempt === undefined) return;
    // If one offer of a gang is rescinded during its launch, the other members start again.
    if (attempt.queue.members && now() < attempt.start + 1) attempts.delete(task);
    else if (isActive(attempt.queue, now())) attempt.preempted ??= now();
    // A preempted task uses all of its notice.
    const graceMs = attempt.preempted === undefined ? 0 : (task.graceMs ?? 0);
    attempt.end = Math.min(attempt.end, now() + graceMs / 1_000);
    clock.after(graceMs, () => task.end("TASK_KILLED"));
  };

  for (const [at, queue] of queues.entries())
    schedule(queue.startSeconds, async () => {
      const { id } = await submit(cluster, queue, at);
      for (let left = runsAtFirst(story, queue) - 1; left > 0; left--)
        await submit(cluster, queue, at);
      if (queue.stopSeconds)
        schedule(queue.stopSeconds, () => send(cluster, "POST", `/runs/${id}/kill`, {}));
    });
  for (const [at, seconds] of restartSeconds.entries())
    schedule(seconds, () => {
      if (at % 2 === 1) cluster.restartFramework("runs");
      return cluster.restartMaster();
    });
  while (now() < toSeconds) {
    await clock.runUntil(START_MS + toSeconds * 1_000, () => chores.length > 0);
    // A request is signed on another thread, so it would race with the actions that are due.
    await cluster.settle();
    while (chores.length > 0) await chores.shift()();
  }
  return [...attempts.values()];
}

/** A queue of runs that end is refilled as they start. Endless runs are all submitted at once. */
function runsAtFirst({ agents }: Story, { kind, seconds, cpus, gpus, members = 1 }: Queue): number {
  if (kind !== "runs") return 1;
  const total = totalOf(agents);
  const room = gpus > 0 ? total.gpus / gpus : total.cpus / cpus;
  return seconds ? QUEUED_RUNS : Math.floor(room / members) + 1;
}

function submit(cluster: ScriptedCluster, queue: Queue, at: number) {
  const { kind, role, user, cpus, mem, gpus, members, demand } = queue;
  const task = { name: `queue${at}`, command: `queue${at}`, role, user, cpus, mem, gpus };
  if (kind === "service")
    return send(cluster, "POST", "/services?anyway=true", {
      ...task,
      instances: demand,
      rimrock: { deadlineSeconds: 0 },
    });
  const gang = members && { instances: members, gang: {} };
  const shape = kind === "array" ? { instances: 10_000, parallel: demand } : gang;
  return send(cluster, "POST", "/runs", { ...task, ...shape });
}

async function configure(cluster: ScriptedCluster, story: Story): Promise<void> {
  const { weights = {}, priorities = {}, quotas = {}, preemptible = [], noticeSeconds } = story;
  const call = (body: object) => send(cluster, "POST", "/api/v1", body);
  const weight_infos = Object.entries(weights).map(([role, weight]) => ({ role, weight }));
  await call({ type: "UPDATE_WEIGHTS", update_weights: { weight_infos } });
  await send(cluster, "PUT", "/priorities", {
    priorities: Object.entries(priorities).map(([role, priority]) => ({ role, priority })),
  });
  await send(cluster, "PUT", "/preemptible", {
    roles: preemptible.map((role) => ({ role, notice_seconds: noticeSeconds })),
  });
  const quota_configs = Object.entries(quotas).map(([role, { guarantee, limit }]) => ({
    role,
    ...(guarantee && { guarantees: { cpus: { value: guarantee } }, rimrock_lend: true }),
    ...(limit && { limits: { cpus: { value: limit } } }),
  }));
  await call({ type: "UPDATE_QUOTA", update_quota: { quota_configs } });
}

async function setOptions(cluster: ScriptedCluster, story: Story): Promise<void> {
  for (const [role, cpus] of Object.entries(story.personLimits ?? {}))
    await send(cluster, "PUT", "/person-limit", { role, limits: { cpus } });
  await send(cluster, "PUT", "/policy", {
    policy: "drf",
    reclaim_after_seconds: story.reclaimAfterSeconds,
    min_run_time_seconds: story.minRunTimeSeconds,
    half_life_seconds: story.halfLifeSeconds,
  });
}

async function send(cluster: ScriptedCluster, method: string, path: string, body: object) {
  const { status, text, json } = await cluster.request(method, path, body);
  if (status >= 300)
    throw new Error(`${method} ${path} ${JSON.stringify(body)}: ${status} ${text}`);
  return json;
}
