/** Runs a scenario on the production control plane and built-in frameworks, on virtual time. */
import { type Prng, prng } from "../../../worker/std/prng.ts";
import { type ScriptedCluster, startCluster } from "../../frameworks/support/cluster.ts";
import { runFramework } from "./offers-framework.ts";
import { type Scenario, type Team, windowOf } from "./scenario.ts";

const QUEUED_RUNS = 6;

/** Returns how many tasks each team had on the agents, averaged over the scenario's window. */
export async function play(scenario: Scenario): Promise<number[]> {
  const { agents, teams, weights = {}, bystander, restarts = 0, seed = 1, spareParts } = scenario;
  const random = prng(seed);
  const startMs = Date.UTC(2026, 0, 1);
  const cluster = await startCluster({
    agents: agents.map(({ cpus, mem }) => ({
      resources: `cpus:${cpus};mem:${mem};disk:100000;ports:[31000-32000]`,
    })),
    // No agent fails here, and their heartbeats would cost most of the time of a long scenario.
    settings: { agentPing: { timeoutMs: 3_600_000, maxTimeouts: 5 } },
    nowMs: startMs,
    seed,
  });
  const { clock } = cluster.plane;
  const { fromSeconds, toSeconds } = windowOf(scenario);
  const [fromMs, toMs] = [startMs + fromSeconds * 1_000, startMs + toSeconds * 1_000];
  const weight_infos = Object.entries(weights).map(([role, weight]) => ({ role, weight }));
  await post(cluster, "/api/v1", { type: "UPDATE_WEIGHTS", update_weights: { weight_infos } });
  if (bystander !== undefined)
    runFramework(cluster.plane, "bystander", "bystander", bystander).catch((it) => clock.fail(it));

  if (spareParts) await lendCpus(cluster, scenario, random.fork("spare"));

  const used = teams.map(() => 0);
  const drawMs = (team: Team) => team.seconds * (700 + random.below(601));
  // The test's own requests are made between the clock's actions, because they settle the cluster.
  const chores: (() => Promise<void>)[] = [];
  const cpus = agents.reduce((sum, agent) => sum + agent.cpus, 0);
  const submitLater = (at: number) =>
    chores.push(() =>
      submit(cluster, { ...teams[at], spare: spareParts && true }, `team${at}`, cpus),
    );
  /** The members of a gang end together. */
  const lengthsMs = new Map<string, number>();
  const undoings = new WeakMap<object, () => void>();
  cluster.onLaunch = (task) => {
    const { value, environment } = task.info.command;
    const at = Number(/team(\d+)/.exec(value)[1]);
    const team = teams[at];
    const runId = environment?.variables?.find(({ name }) => name === "RIMROCK_RUN_ID")?.value;
    if (isQueue(team) && !lengthsMs.has(runId)) {
      lengthsMs.set(runId, drawMs(team));
      submitLater(at);
    }
    const endMs = clock.nowMs + (lengthsMs.get(runId) ?? drawMs(team));
    const useFromNow = () =>
      Math.max(0, Math.min(endMs, toMs) - Math.max(clock.nowMs, fromMs)) / (toMs - fromMs);
    used[at] += useFromNow();
    // If one offer of a gang is rescinded during its launch, the other members start again.
    if (team.kind === "gangs") undoings.set(task, () => (used[at] -= useFromNow()));
    task.run();
    if (endMs < toMs) clock.at(endMs, () => task.end("TASK_FINISHED"));
  };
  cluster.onKill = (task) => {
    if (!undoings.has(task)) return clock.fail(new Error(`${task.id} was killed without a reason`));
    if (task.isLive) undoings.get(task)();
    task.end("TASK_KILLED");
  };

  for (const [at, team] of teams.entries())
    clock.after((team.startSeconds ?? 0) * 1_000, () => {
      // A queue is refilled in the instant in which one of its runs starts.
      for (let left = isQueue(team) ? QUEUED_RUNS : 1; left > 0; left--) submitLater(at);
    });
  for (let left = restarts; left > 0; left--)
    clock.after(random.below(toMs - startMs), () => chores.push(() => cluster.restartMaster()));
  while (clock.nowMs < toMs) {
    await clock.runUntil(toMs, () => chores.length > 0);
    // A request is signed on another thread, so it would race with the actions that are due.
    await cluster.settle();
    while (chores.length > 0) await chores.shift()();
  }
  return used;
}

/** Starts the service that holds all CPUs of the equal agents, and their changing estimates. */
async function lendCpus(cluster: ScriptedCluster, { agents, spareParts }: Scenario, random: Prng) {
  const [{ cpus }] = agents;
  const owner = { name: "owner", role: "owner", command: "idle", cpus, mem: 32 };
  await post(cluster, "/services", { ...owner, instances: agents.length });
  await cluster.advance(2_000);
  for (const agent of cluster.agents) {
    const change = () => {
      agent.estimateSpare(cpus * spareParts[random.below(spareParts.length)]);
      cluster.plane.clock.after(30_000 + random.below(60_000), change);
    };
    change();
  }
}

function isQueue({ kind }: Team): boolean {
  return kind === "runs" || kind === "gangs" || kind === "slurm";
}

async function submit(cluster: ScriptedCluster, team: Team, name: string, clusterCpus: number) {
  const { kind, role, cpus, mem, members, demand } = team;
  const task = { name, role, cpus, mem, command: name };
  const timeLimitSeconds = team.hasTimeLimit ? Math.ceil(team.seconds * 1.5) : undefined;
  const run = { ...task, timeLimitSeconds, spare: team.spare };
  const array = { ...run, instances: 100_000, parallel: demand };
  switch (kind) {
    case "array":
      return post(cluster, "/runs", array);
    case "runs":
      return post(cluster, "/runs", run);
    case "slurm":
      return post(cluster, "/runs", { ...run, placement: "pack" });
    case "gangs":
      return post(cluster, "/runs", { ...run, instances: members, gang: {} });
    case "job":
      await post(cluster, "/jobs", array);
      return post(cluster, `/jobs/run?name=${name}`, {});
    case "service":
      return post(cluster, "/services?anyway=true", {
        ...task,
        instances: demand ?? 2 * Math.ceil(clusterCpus / cpus),
        backoffSeconds: 0,
        rimrock: { deadlineSeconds: 0 },
      });
    case "offers":
      runFramework(cluster.plane, name, role, team).catch((it) => cluster.plane.clock.fail(it));
  }
}

async function post(cluster: ScriptedCluster, path: string, body: object): Promise<void> {
  const { status, text } = await cluster.request("POST", path, body);
  if (status >= 300) throw new Error(`POST ${path} ${JSON.stringify(body)}: ${status} ${text}`);
}
