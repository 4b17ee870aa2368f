/** Preemption in the master, one rule at a time. Agents have 4 cpus. */
import { expect, test } from "vitest";
import type { TaskRow } from "../../../worker/core/state/rows.ts";
import { prng } from "../../../worker/std/prng.ts";
import { demandsCoverage, seeds } from "../../support/search.ts";
import { cpusIn, Market, type Work } from "../claim/market.ts";

const ONES = [1, 1, 1, 1].map((cpus) => ({ cpus }));
const HALVES = [{ cpus: 2 }, { cpus: 2 }];

/** "batch" is preemptible with a notice of 30 s, and fills the agents. "prod" has no offers. */
class Cluster extends Market {
  constructor(...works: readonly (readonly Work[])[]) {
    super(works.length, ["batch"]);
    this.preemptible("batch", 30);
    this.occupy(...works);
    for (const { agentId, id } of this.tasks())
      this.report({ agentId, id }, "batch", "TASK_RUNNING");
    this.subscribe("prod");
  }

  preemptible(role: string, notice_seconds?: number): string {
    const set_preemptible = { roles: [{ role, notice_seconds }] };
    return this.say(`own ${JSON.stringify({ type: "SET_PREEMPTIBLE", set_preemptible })}`);
  }

  lend(role: string, cpus: number): void {
    const quota_configs = [{ role, guarantees: { cpus: { value: cpus } }, rimrock_lend: true }];
    const update_quota = { force: true, quota_configs };
    this.say(`operator ${JSON.stringify({ type: "UPDATE_QUOTA", update_quota })}`);
  }

  tasks(): readonly TaskRow[] {
    return this.host.state.tables.task.rows();
  }

  victims(): readonly string[] {
    return this.host.state.index.victims().map(({ id }) => id);
  }

  /** Each task that was sent a kill, with its grace period in seconds. */
  kills(): readonly string[] {
    return this.host.state.tables.command
      .rows()
      .flatMap(({ command: it }) =>
        it.type === "KILL_TASK" ? `${it.taskId}:${Number(it.gracePeriodNs) / 1e9}` : [],
      );
  }

  report({ agentId, id }: Pick<TaskRow, "agentId" | "id">, framework: string, state: string): void {
    this.say(`update ${this.nameOf(agentId)} ${framework} ${id} ${state}`);
    this.say(`acknowledge ${framework} ${id}`);
  }

  endVictims(): void {
    for (const task of this.host.state.index.victims())
      this.report(task, this.nameOf(task.frameworkId), "TASK_KILLED");
  }
}

test("an unmodified framework's task is killed with the notice as grace, and names the claim", () => {
  const cluster = new Cluster(ONES, HALVES);
  cluster.lend("prod", 4);
  cluster.claim("prod", { resources: { cpus: 2 } });
  expect(cluster.kills()).toEqual([expect.stringMatching(/^t[56]:30$/)]);
  expect(cluster.standing("prod").expectedStartMs).toBe(cluster.host.nowMs + 30_000);
  cluster.say(`update a2 batch ${cluster.victims()[0]} TASK_KILLED`);
  expect(JSON.parse(cluster.host.state.tables.update.rows()[0]?.status ?? "")).toMatchObject({
    reason: "REASON_CONTAINER_PREEMPTED",
    rimrock_preempted_by: "c",
  });
  expect(cluster.delivered("prod").map(cpusIn)).toEqual([2]);
  expect(cluster.offers("batch")).toEqual([]);
});

test.each<[string, (cluster: Cluster) => void]>([
  ["for fair share alone", () => {}],
  ["beyond the guarantee", (it) => it.lend("prod", 3)],
  ["of a role that is not preemptible", (it) => [it.preemptible("batch"), it.lend("prod", 4)]],
  ["of a role within its guarantee", (it) => [it.priority("prod", 1), it.lend("batch", 4)]],
  ["for the priority of another team's subrole", (it) => it.priority("prod/web", 9)],
  ["for room that is guaranteed to a third", (it) => [it.priority("prod", 1), it.lend("x", 1)]],
])("nothing is preempted %s", (_, setUp) => {
  const cluster = new Cluster(HALVES);
  setUp(cluster);
  cluster.say("framework web --roles=prod/web");
  cluster.claim("web", { role: "prod/web" });
  cluster.say("tick 20s");
  expect(cluster.kills()).toEqual([]);
});

test("lent room is offered once earlier offers put preemptible work above its guarantee", () => {
  const cluster = new Cluster([], []);
  cluster.say("teardown batch");
  cluster.say("teardown prod");
  cluster.preemptible("eng/batch", 30);
  cluster.say("framework spare --roles=eng/batch");
  cluster.launch(cluster.offers("spare")[0], [{ cpus: 2 }]);
  cluster.call("spare", { type: "SUPPRESS" });
  for (const offer of cluster.offers("spare")) cluster.decline(offer);
  cluster.quota("eng", "guarantees", 2);
  cluster.lend("ops", 5);
  cluster.say("tick 5s");
  cluster.say("framework web --roles=eng/web");
  cluster.say("tick 5s");
  // Of 6 free CPUs, 3 must stay free: the preemptible task covers the other 2 that are lent.
  expect(cluster.offers("web").reduce((sum, it) => sum + cpusIn(it), 0)).toBe(3);
});

test("a higher priority preempts, also endless tasks, but only for a complete plan", () => {
  const cluster = new Cluster([{ cpus: 4, endless: true }], [{ cpus: 4, endless: true }]);
  cluster.quota("batch", "guarantees", 4);
  cluster.priority("prod", 1);
  cluster.claim("prod", { count: 2, together: true });
  expect(cluster.kills()).toEqual([]);
  cluster.claim("prod", { count: 1 });
  cluster.say("tick 1s");
  expect(cluster.kills()).toHaveLength(1);
});

test("a task whose time limit ends within the notice is awaited instead", () => {
  const cluster = new Cluster([{ cpus: 4 }], [{ cpus: 4, limitSeconds: 20 }]);
  cluster.lend("prod", 4);
  cluster.claim("prod");
  expect([cluster.kills(), cluster.held("prod")]).toEqual([[], "a2:0"]);
});

test("a claim larger than the lent guarantee gets the guaranteed part back", () => {
  const cluster = new Cluster(ONES, ONES);
  cluster.claim("prod", { count: 20, resources: { cpus: 1 } });
  cluster.lend("prod", 3);
  cluster.say("tick 2s");
  expect(cluster.kills()).toHaveLength(3);
  cluster.endVictims();
  for (let left = 20; cluster.delivered("prod").length > 0;) {
    const [offer] = cluster.delivered("prod");
    const works = ONES.slice(0, offer?.delivery?.instances);
    cluster.launch(offer, works);
    left -= works.length;
    cluster.claim("prod", { count: left, resources: { cpus: 1 } });
  }
  cluster.say("tick 1m");
  expect(cluster.tasks().filter(({ role }) => role === "prod")).toHaveLength(3);
  expect(cluster.victims()).toEqual([]);
});

function notified(): Cluster {
  const cluster = new Cluster([{ cpus: 4 }], HALVES);
  cluster.request("batch", { wants_notice: true });
  cluster.lend("prod", 4);
  expect(cluster.claim("prod")).toContain("batch <- INVERSE_OFFERS");
  expect([cluster.victims(), cluster.kills()]).toEqual([["t1"], []]);
  return cluster;
}

test("a notice survives a restart, is repeated, and ends in a kill", () => {
  const cluster = notified();
  cluster.say("tick 10s");
  cluster.say("evict");
  cluster.subscribe("prod");
  expect(cluster.say("framework batch")).toContain("INVERSE_OFFERS");
  cluster.say("tick 19s");
  expect([cluster.victims(), cluster.kills()]).toEqual([["t1"], []]);
  cluster.say("tick 1s");
  expect(cluster.kills()).toEqual(["t1:1"]);
});

test.each<[string, (cluster: Cluster) => string]>([
  ["the claim is withdrawn", (it) => it.request("prod", {})],
  ["the role is no longer preemptible", (it) => it.preemptible("batch")],
  ["room appears elsewhere", (it) => it.say("agent new cpus=4") + it.say("tick 1s")],
])("the notice is rescinded when %s", (_, act) => {
  const cluster = notified();
  expect(act(cluster)).toContain("batch <- RESCIND_INVERSE_OFFER");
  cluster.say("tick 29s");
  expect([cluster.victims(), cluster.kills()]).toEqual([[], []]);
});

const cpus = (value: number) => [{ name: "cpus", type: "SCALAR", scalar: { value } }];

/** "batch" has borrowed the only agent, and spends its offer on the operation. */
function borrowed(operation: object, lent = 4): Cluster & { readonly answer: string } {
  const cluster = new Cluster();
  cluster.say("suppress prod");
  cluster.lend("prod", lent);
  cluster.say("agent a1 cpus=4");
  const accept = {
    offer_ids: [{ value: cluster.offers("batch")[0]?.id }],
    operations: [operation],
  };
  const answer = cluster.say(`scheduler batch ${JSON.stringify({ type: "ACCEPT", accept })}`);
  cluster.say("revive prod");
  return Object.assign(cluster, { answer });
}

/** The tasks share the executor "e". */
function withExecutor(size: number, tasks: Record<string, number>, more = {}): Cluster {
  const executor = { executor_id: { value: "e" }, command: { value: "x" }, resources: cpus(size) };
  const task_infos = Object.entries(tasks).map(([name, each]) => ({
    name,
    task_id: { value: name },
    agent_id: { value: "$a1" },
    executor,
    resources: cpus(each),
    ...more,
  }));
  return borrowed({ type: "LAUNCH", launch: { task_infos } });
}

test("a custom executor that ignores the kill is shut down after the notice", () => {
  const cluster = withExecutor(1, { t: 3 });
  cluster.claim("prod", { resources: { cpus: 3 } });
  expect(cluster.kills()).toEqual(["t:30"]);
  expect(cluster.say("tick 34s")).not.toContain("SHUTDOWN_EXECUTOR");
  expect(cluster.say("tick 1s")).toContain("SHUTDOWN_EXECUTOR");
});

test.each([
  ["tiny tasks", {}],
  ["tiny tasks that end within the notice", { max_completion_time: { nanoseconds: 5e9 } }],
])("a large custom executor goes with its %s", (_, more) => {
  const cluster = withExecutor(3.8, { t: 0.1, u: 0.1 }, more);
  cluster.claim("prod", { resources: { cpus: 2 } });
  expect(cluster.kills()).toEqual(["t:30", "u:30"]);
  cluster.endVictims();
  expect(cluster.say("tick 29s")).not.toContain("SHUTDOWN_EXECUTOR");
  expect(cluster.say("tick 1s")).toContain("SHUTDOWN_EXECUTOR");
});

test("a custom executor without tasks is shut down after the notice, despite a restart", () => {
  const cluster = withExecutor(3.9, { t: 0.1 });
  cluster.finish(cluster.tasks()[0]);
  cluster.claim("prod");
  expect(cluster.say("tick 10s")).not.toContain("SHUTDOWN_EXECUTOR");
  cluster.say("evict");
  cluster.subscribe("prod");
  cluster.say("tick 20s");
  const commands = cluster.host.state.tables.command.rows().map(({ command }) => command.type);
  expect(commands.filter((it) => it === "SHUTDOWN_EXECUTOR")).toHaveLength(1);
  cluster.say("exited a1 batch e");
  cluster.say("tick 1s");
  expect(cluster.delivered("prod").map(cpusIn)).toEqual([4]);
});

test.each([
  [1, true],
  [2, false],
])("a borrower reserves only what is not lent: %i of 4 cpus, with 3 lent", (amount, isAllowed) => {
  const resources = [{ ...cpus(amount)[0], reservations: [{ type: "DYNAMIC", role: "batch" }] }];
  const cluster = borrowed({ type: "RESERVE", id: { value: "r" }, reserve: { resources } }, 3);
  const total = cluster.host.state.tables.agent.rows()[0]?.total;
  expect(
    total?.some(({ reservations }) => reservations.length > 0),
    cluster.answer,
  ).toBe(isAllowed);
  expect(cluster.answer.includes("OPERATION_ERROR")).toBe(!isAllowed);
});

test("a unit goes whole", () => {
  const member = { cpus: 4, terms: { unit: "gang" } };
  const cluster = new Cluster([member], [member]);
  cluster.lend("prod", 4);
  cluster.claim("prod");
  expect(cluster.kills()).toEqual(["t1:30", "t2:30"]);
});

test("a unit does not reach into another role", () => {
  const cluster = new Cluster([{ cpus: 4, terms: { unit: "u" } }]);
  cluster.say("suppress prod");
  cluster.say("framework batch --roles=batch,safe");
  cluster.say("suppress batch batch");
  cluster.say("agent a2 cpus=1");
  cluster.launch(cluster.offers("batch")[0], [{ cpus: 1, terms: { unit: "u" } }]);
  expect(cluster.tasks().map(({ role }) => role)).toEqual(["batch", "safe"]);
  cluster.say("revive prod");
  cluster.lend("prod", 4);
  cluster.claim("prod");
  expect(cluster.kills()).toEqual(["t1:30"]);
});

function budgeted(keep: number): Cluster {
  const member = { cpus: 4, terms: { budget: "db" } };
  const cluster = new Cluster([member], [member]);
  cluster.request("batch", { budgets: [{ key: "db", keep }] });
  return cluster;
}

test.each([
  ["a guarantee for 10 minutes", (it: Cluster) => it.lend("prod", 8), 2],
  ["a priority always", (it: Cluster) => it.priority("prod", 1), 1],
])("a budget binds %s", (_, entitle, later) => {
  const cluster = budgeted(1);
  entitle(cluster);
  cluster.claim("prod", { count: 2 });
  cluster.say("tick 599s");
  expect(cluster.kills()).toHaveLength(1);
  cluster.say("tick 1s");
  expect(cluster.kills()).toHaveLength(later);
});

test("a drain waits until the budget can spare the agent's tasks", () => {
  const cluster = budgeted(2);
  const isKilling = () =>
    cluster.host.state.tables.command.rows().some(({ command }) => command.type === "DRAIN");
  cluster.say('own {"type":"SAFE_DRAIN","safe_drain":{"agent_id":"$a1"}}');
  cluster.say("suppress prod");
  cluster.say("agent a3 cpus=4");
  cluster.launch(cluster.offers("batch")[0], [{ cpus: 4, terms: { budget: "db" } }]);
  expect(isKilling()).toBe(false);
  cluster.say("update a3 batch t3 TASK_RUNNING");
  expect(isKilling()).toBe(true);
});

test.each([
  ["one claim", () => "c"],
  ["new claims", (round: number) => `c${round}`],
])("a framework that keeps declining the room freed for %s stops preempting", (_, idOf) => {
  const cluster = new Cluster([{ cpus: 4 }]);
  cluster.priority("prod", 1);
  let victims = 0;
  for (let round = 0; round < 8; round++) {
    cluster.claim("prod", { id: idOf(round) });
    victims += cluster.victims().length;
    cluster.endVictims();
    for (let offers = cluster.offers("prod"); offers[0]; offers = cluster.offers("prod"))
      cluster.decline(offers[0], 86_400);
    if (cluster.offers("batch")[0]) cluster.launch(cluster.offers("batch")[0], [{ cpus: 4 }]);
    cluster.say("tick 2m");
  }
  expect(victims).toBe(3);
});

test("teams that all claim come to rest: no preemption goes back and forth", () => {
  const roles = ["batch", "prod", "lab"];
  let victims = 0;
  for (const seed of seeds(3)) {
    const random = prng(seed);
    const cluster = new Cluster(ONES, HALVES, [{ cpus: 3 }, { cpus: 1 }]);
    cluster.subscribe("lab");
    const teams = roles.map((role) => {
      if (random.below(4) > 0) cluster.preemptible(role, random.below(3));
      if (random.below(2) === 0) cluster.lend(role, 1 + random.below(4));
      cluster.priority(role, random.below(3));
      return { role, cpus: 1 + random.below(3), wants_notice: random.below(2) === 0 };
    });
    let lastRound = 0;
    // One team may take all 12 CPUs, one in every second round.
    for (let round = 0; round < 32; round++) {
      for (const { role, cpus, wants_notice } of teams) {
        // A new id for each launch, so that the claim is pending again at once.
        const id = cluster.tasks().findLast((task) => task.role === role)?.id ?? "first";
        cluster.request(role, { claims: [{ id, role, resources: { cpus } }], wants_notice });
        for (const offer of cluster.offers(role)) {
          if (!cluster.host.state.tables.offer.has(offer.id)) continue;
          if (cpusIn(offer) >= cpus) cluster.launch(offer, [{ cpus, endless: role === "lab" }]);
          else cluster.decline(offer, 1_000);
        }
      }
      if (round < 10 && random.below(8) === 0) {
        cluster.say("evict");
        for (const role of roles) cluster.subscribe(role);
      }
      cluster.say("tick 3s");
      victims += cluster.victims().length;
      if (cluster.victims().length > 0) lastRound = round;
      cluster.endVictims();
    }
    expect(lastRound, `seed ${seed}`).toBeLessThan(26);
  }
  if (demandsCoverage) expect(victims).toBeGreaterThan(3);
});

test.each(["team/", "team"])("earlier claims in the roles %s* do not stop preemption", (prefix) => {
  const cluster = new Cluster(HALVES);
  const roles = Array.from({ length: 20 }, (_, at) => `${prefix}${at}`);
  cluster.say("agent a2 cpus=4");
  const offer = cluster.host.state.tables.offer.rows()[0];
  cluster.launch(offer, [{ cpus: 4, endless: true }]);
  cluster.say(`framework many --roles=${roles.join(",")}`);
  const agents = [cluster.idOf("a2")];
  const claims = roles.map((role) => ({ id: role, role, resources: { cpus: 4 }, agents }));
  cluster.request("many", { claims });
  cluster.claim("prod", { resources: { cpus: 2 }, agents: [cluster.idOf("a1")] });
  for (const role of prefix === "team" ? roles : ["team"]) cluster.priority(role, 1);
  cluster.priority("prod", 1);
  expect(cluster.victims()).toHaveLength(1);
});
