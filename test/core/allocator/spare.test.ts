/** Spare CPUs in the master. The role `owner` holds all 4 CPUs of a1, and 100 of its 1,000 MB. */
import { expect, test } from "vitest";
import { whatIf } from "../../../worker/core/what-if.ts";
import { SPARE_RENEW_MS } from "../../../worker/protocol/agents/spare.ts";
import { shownQuantities } from "../../../worker/resources/spare.ts";
import { Market } from "../claim/market.ts";
import { quota } from "./words.ts";

const AGENT = "cpus=4 mem=1000 ports=[31000-31009] --features=spare_cpus";

class SpareMarket extends Market {
  constructor({ owned = 4 } = {}) {
    super(0, ["owner"]);
    this.say(`agent a1 ${AGENT}`);
    this.start("owner", `launch web cpus=${owned} mem=100`);
    this.say("suppress owner");
  }

  taker(name = "batch") {
    const capabilities = "--capabilities=REVOCABLE_RESOURCES";
    return this.say(`framework ${name} --roles=${name} ${capabilities} --failover=100000`);
  }

  /** Reports the estimate, and has the framework give back the offers from before it. */
  estimate(cpus, name = "batch") {
    const earlier = this.offers(name);
    this.say(`spare a1 ${cpus}`);
    for (const offer of earlier) this.decline(offer, 3_600);
    return this;
  }

  start(name, tasks) {
    return this.say(`accept ${name} ${this.offers(name)[0].id} ${tasks} --refuse=3600`);
  }

  /** In thousandths. */
  offered(name = "batch") {
    return shownQuantities(this.offers(name).flatMap(({ resources }) => resources));
  }

  victims() {
    return this.host.state.index.victims().map(({ id }) => id);
  }
}

function withSpare(cpus = 4, options = {}) {
  const market = new SpareMarket(options);
  market.taker();
  return market.estimate(cpus);
}

const asksIn = (lines) => lines.split("\n").filter((it) => it.includes("ESTIMATE_SPARE")).length;

test("nothing is sent, kept or scheduled while nobody asks for spare CPUs", () => {
  const [market, plain] = [new SpareMarket(), new SpareMarket()];
  const lines = [
    market.say("framework idle --roles=a --capabilities=REVOCABLE_RESOURCES --suppressed=a"),
    market.say(`agent a2 ${AGENT}`),
    market.say("spare a1 4"),
    market.say("tick 11m"),
  ];
  expect(asksIn(lines.join("\n"))).toBe(0);
  const { spare, spareLease } = market.host.state.tables;
  expect([spare.size, spareLease.size]).toEqual([0, 0]);
  plain.say("framework idle --roles=a --suppressed=a");
  plain.say("agent a2 cpus=4");
  plain.say("tick 11m");
  expect(market.host.nextDueMs()).toBe(plain.host.nextDueMs());
});

test("agents with the feature are asked until the demand has ended", () => {
  const market = new SpareMarket();
  market.say("agent older cpus=4");
  market.say("agent declaring spare=2 mem=100 --features=spare_cpus");
  expect(asksIn(market.taker())).toBe(1);
  expect(asksIn(market.say(`agent a2 ${AGENT}`))).toBe(1);
  expect(asksIn(`${market.say("suppress batch")}\n${market.say("revive batch")}`)).toBe(0);
  expect(asksIn(market.say(`tick ${SPARE_RENEW_MS}ms`))).toBe(2);
  market.say("spare a1 4");
  market.say("suppress batch");
  expect(asksIn(market.say("tick 11m"))).toBe(0);
  const { spare, spareLease } = market.host.state.tables;
  expect([spare.size, spareLease.size]).toEqual([0, 0]);
});

test("an agent is asked again when its link returns", () => {
  const market = withSpare();
  expect(asksIn(market.say("disconnected a1"))).toBe(0);
  const { id: agentId, sessionId } = market.agents.get("a1");
  const link = { agentId, sessionId, isConnected: true };
  expect(asksIn(market.relay("a1", { type: "ALIVE", link }).join("\n"))).toBe(1);
});

test("only a framework with REVOCABLE_RESOURCES is offered spare CPUs, and nothing is stored", () => {
  const market = new SpareMarket();
  market.taker();
  const stored = market.host.disk.rows();
  market.estimate(3);
  expect(market.offered()).toEqual({ cpus_revocable: 3_000, mem: 900_000 });
  expect({ ...market.host.disk.rows(), counter: [] }).toEqual({ ...stored, counter: [] });
  market.subscribe("plain");
  market.decline(market.offers("batch")[0], 3_600);
  expect(market.offered("plain")).toEqual({ mem: 900_000 });
});

test("a framework that gains the capability is offered spare CPUs despite its filter", () => {
  const market = withSpare();
  market.decline(market.offers("batch")[0], 3_600);
  market.subscribe("late");
  market.decline(market.offers("late")[0], 3_600);
  const { id, info } = market.frameworks.get("late");
  const capabilities = [...info.capabilities, { type: "REVOCABLE_RESOURCES" }];
  const framework_info = { ...info, id: { value: id }, capabilities };
  market.call("late", { type: "UPDATE_FRAMEWORK", update_framework: { framework_info } });
  expect(market.offered("late").cpus_revocable).toBe(4_000);
});

test.each([
  ["3.9", 3_750],
  ["1000", 4_000],
  ["Infinity", 4_000],
  ["-1", undefined],
  ["NaN", undefined],
])("an estimate of %s CPUs is offered as %s thousandths", (cpus, thousandths) => {
  expect(withSpare(cpus).offered().cpus_revocable).toBe(thousandths);
});

test("a stale estimate is ignored, and a new session forgets the last one", () => {
  const market = withSpare(2);
  market.say("spare a1 3 --number=5");
  market.say("spare a1 0 --number=4");
  expect(market.host.state.tables.spare.rows()).toMatchObject([{ thousandths: 3_000 }]);
  expect(asksIn(market.say(`returns a1 ${AGENT} --tasks=owner/web`))).toBe(1);
  expect(market.offered().cpus_revocable).toBeUndefined();
});

test("a lower estimate rescinds offers and kills nothing; ordinary offers go on", () => {
  const market = withSpare(3, { owned: 3 });
  market.start("batch", "launch t1 spare=2 mem=100");
  market.say("revive batch");
  market.say("tick 2s");
  expect(market.offered()).toEqual({ cpus: 1_000, cpus_revocable: 1_000, mem: 800_000 });
  const lines = market.say("spare a1 0");
  expect(lines).toContain("RESCIND");
  expect(lines).not.toContain("KILL");
  expect(market.offered()).toEqual({ cpus: 1_000, mem: 800_000 });
});

test("memory is never oversubscribed, and no task takes more spare CPUs than offered", () => {
  expect(withSpare().start("batch", "launch t1 spare=1 mem=901")).toContain("TASK_ERROR");
  expect(withSpare(2).start("batch", "launch t1 spare=3 mem=32")).toContain("TASK_ERROR");
  const market = withSpare();
  expect(market.start("batch", "launch t1 spare=1 mem=900")).toContain("RUN_TASK");
  market.taker("other");
  expect(market.offers("other")).toEqual([]);
});

test("spare CPUs count toward no quota, but their tasks' memory does", () => {
  const market = new SpareMarket({ owned: 3 });
  market.say(quota("batch", { limits: { cpus: 0, mem: 200 } }));
  market.taker();
  expect(market.estimate(3).offered()).toEqual({ cpus_revocable: 3_000, mem: 200_000 });
  market.start("batch", "launch t1 spare=2 mem=200");
  market.say("revive batch");
  market.say("tick 2s");
  expect(market.offers("batch")).toEqual([]);
});

test("after a restart, agents are asked again, and running tasks still hold their spare CPUs", () => {
  const market = withSpare();
  market.start("batch", "launch t1 spare=3 mem=100");
  expect(asksIn(market.say("evict"))).toBe(0);
  expect(asksIn(market.taker())).toBe(1);
  expect(market.offered()).toEqual({ mem: 800_000 });
  expect(market.estimate(4).offered()).toEqual({ cpus_revocable: 1_000, mem: 800_000 });
});

test("what-if leaves the estimate of an agent that it removes", () => {
  const market = withSpare();
  const { state, nowMs } = market.host;
  const call = {
    type: "MARK_AGENT_GONE",
    mark_agent_gone: { agent_id: { value: market.idOf("a1") } },
  };
  const stamped = {
    turn: 0,
    nowMs,
    seed: 1,
    principal: {},
    input: { type: "OPERATOR_CALL", call },
  };
  expect(whatIf(state, stamped, () => state.tables.spare.size)).toBe(0);
  expect(market.say("tick 1s")).toBe("");
  expect(market.offered().cpus_revocable).toBe(4_000);
});

test.each([
  ["spare=1", "SOURCE_AGENT", "rimrock.spare_cpus"],
  ["spare=1", "SOURCE_EXECUTOR", undefined],
  ["cpus=1", "SOURCE_AGENT", undefined],
])("a task with %s that %s reports as preempted names %s", (cpus, source, preemptor) => {
  const market = withSpare(3, { owned: 3 });
  market.start("batch", `launch t1 ${cpus} mem=100`);
  const statuses = [];
  const render = market.render.bind(market);
  market.render = (outcome) => {
    statuses.push(...outcome.effects.flatMap((it) => it.event?.update?.status ?? []));
    return render(outcome);
  };
  market.say(
    `update a1 batch t1 TASK_KILLED --source=${source} --reason=REASON_CONTAINER_PREEMPTED`,
  );
  expect(statuses.map((it) => it.rimrock_preempted_by)).toEqual([preemptor]);
});

/** One CPU is free, and three tasks on spare CPUs have all of the free memory. */
function crowded() {
  const market = withSpare(3, { owned: 3 });
  const tasks = [1, 2, 3].map((n) => `launch t${n} spare=1 mem=300`).join(" ");
  market.start("batch", `${tasks}`);
  market.say("suppress batch");
  for (const offer of market.offers("batch")) market.decline(offer);
  market.subscribe("lab");
  return market;
}

test("a claim ends just enough tasks on spare CPUs, youngest first, and only once", () => {
  const market = crowded();
  market.claim("lab", { resources: { cpus: 1, mem: 400 } });
  expect(market.victims()).toEqual(["t2", "t3"]);
  market.say("evict");
  market.subscribe("lab");
  market.taker();
  market.say("update a1 batch t3 TASK_KILLED");
  expect(market.victims()).toEqual(["t2"]);
  market.say("update a1 batch t2 TASK_KILLED");
  market.say("tick 3s");
  expect(market.victims()).toEqual([]);
  expect(shownQuantities(market.delivered("lab")[0].resources)).toEqual({
    cpus: 1_000,
    mem: 400_000,
  });
});

test("a claim that evicts again and again without a launch waits longer each time", () => {
  const market = withSpare(3, { owned: 3 });
  market.start(
    "batch",
    [1, 2, 3, 4, 5, 6].map((it) => `launch t${it} spare=0.5 mem=150`).join(" "),
  );
  market.say("suppress batch");
  market.subscribe("lab");
  const victimsFor = (mem) => {
    market.claim("lab", { resources: { cpus: 1, mem } });
    return market.victims().length;
  };
  expect([150, 300, 450, 600].map(victimsFor)).toEqual([1, 2, 3, 3]);
  market.say("tick 1s");
  expect(victimsFor(750)).toBe(4);
  market.say("tick 1s");
  expect(market.victims()).toHaveLength(4);
  market.say("tick 1s");
  expect(market.victims()).toHaveLength(5);
});

test("a claim ends a task on spare CPUs for its port", () => {
  const market = withSpare(3, { owned: 3 });
  market.start("batch", "launch t1 spare=1 mem=32 ports=[31000-31000] launch t2 spare=1 mem=32");
  market.subscribe("lab");
  market.claim("lab", { resources: { cpus: 1, mem: 32 }, ports: [31_000] });
  market.say("tick 15s");
  expect(market.victims()).toEqual(["t1"]);
});

test("a claim that waits for ordinary tasks leaves tasks on spare CPUs alone until then", () => {
  const market = crowded();
  market.claim("lab", { resources: { cpus: 2, mem: 400 } });
  market.say("tick 15s");
  expect(market.victims()).toEqual([]);
  market.say("update a1 owner web TASK_FINISHED");
  expect(market.victims()).toEqual(["t3"]);
});

test("a gang ends tasks on spare CPUs only once all its members can start", () => {
  const market = crowded();
  market.say("revive owner");
  market.say("suppress lab");
  market.say("agent a2 cpus=1 mem=1000");
  market.say("revive lab");
  const offer = market.offers("owner").find(({ agentId }) => agentId === market.idOf("a2"));
  market.say(`accept owner ${offer.id} launch db cpus=1 mem=32`);
  market.say("suppress owner");
  market.claim("lab", { resources: { cpus: 1, mem: 300 }, count: 2, per_agent: 1, together: true });
  market.say("tick 15s");
  expect(market.victims()).toEqual([]);
  market.say("update a2 owner db TASK_FINISHED");
  market.say("tick 15s");
  expect(market.victims()).toEqual(["t3"]);
});

test("a claim that its quota would stop ends no task on spare CPUs", () => {
  const market = crowded();
  market.say(quota("lab", { limits: { mem: 100 } }));
  market.claim("lab", { resources: { cpus: 1, mem: 400 } });
  market.say("tick 15s");
  expect(market.victims()).toEqual([]);
});

test.each([
  ["spare=1", []],
  ["cpus=0.5", ["mine"]],
])("with a task on %s above its guarantee, a role loses %j", (cpus, lost) => {
  const market = withSpare(1, { owned: 1 });
  market.start("batch", `launch mine cpus=2.5 mem=300 launch extra ${cpus} mem=300`);
  market.say("suppress batch");
  market.say(quota("batch", { guarantees: { mem: 300 } }));
  market.say(quota("lab", { guarantees: { cpus: 3 } }));
  const set_preemptible = { roles: [{ role: "batch", notice_seconds: 5 }] };
  market.say(`own ${JSON.stringify({ type: "SET_PREEMPTIBLE", set_preemptible })}`);
  market.subscribe("lab");
  market.claim("lab", { resources: { cpus: 2 } });
  market.say("tick 3s");
  expect(market.victims()).toEqual(lost);
});

test("why tells a framework that takes spare CPUs about them", () => {
  const market = withSpare(1);
  market.say("agent older cpus=2 mem=100");
  const offer = market.offers("batch").find(({ agentId }) => agentId === market.idOf("older"));
  market.say(`accept batch ${offer.id} launch t1 cpus=2 mem=32`);
  market.decline(market.offers("batch")[0], 3_600);
  const why = (words) => market.say(`why ${words}`).replace(/\s+/g, " ");
  expect(why("framework=batch agent=a1 resources=cpus:2")).toContain("too few spare CPUs now");
  expect(why("framework=batch agent=a1 resources=cpus:1")).toMatch(/declined/);
  expect(why("framework=batch agent=older resources=cpus:1")).toContain("cannot offer spare CPUs");
  expect(why("agent=a1 resources=cpus:1")).toMatch(/Insufficient free resources(?!.*spare)/);
});

test("a claim ends a task on spare CPUs whose memory uses up its role's limit", () => {
  const market = withSpare(3, { owned: 3 });
  market.start("batch", [1, 2, 3].map((n) => `launch t${n} spare=1 mem=100`).join(" "));
  market.say(quota("batch", { limits: { mem: 300 } }));
  market.say("revive batch");
  market.claim("batch", { resources: { cpus: 1, mem: 100 } });
  market.say("tick 1s");
  expect(market.victims()).toEqual(["t3"]);
  market.say("update a1 batch t3 TASK_KILLED");
  market.say("tick 3s");
  expect(market.victims()).toEqual([]);
  expect(market.delivered("batch")).toHaveLength(1);
});

test("a framework that keeps declining stops ending tasks on spare CPUs", () => {
  const market = withSpare(3, { owned: 3 });
  market.start("batch", "launch t0 spare=1 mem=900");
  market.subscribe("lab");
  let victims = 0;
  for (let round = 1; round <= 8; round++) {
    market.claim("lab", { id: `c${round}`, resources: { cpus: 1, mem: 400 } });
    market.say("tick 3s");
    const [victim] = market.victims();
    if (victim === undefined) continue;
    victims++;
    market.say(`update a1 batch ${victim} TASK_KILLED`);
    market.say("tick 3s");
    for (let offers = market.offers("lab"); offers[0]; offers = market.offers("lab"))
      market.decline(offers[0], 86_400);
    market.request("lab", { claims: [] });
    for (const offer of market.offers("batch")) market.decline(offer);
    market.say("revive batch");
    market.say("tick 1s");
    for (const offer of market.offers("lab")) market.decline(offer, 86_400);
    market.say("tick 1s");
    market.start("batch", `launch t${round} spare=1 mem=900`);
  }
  expect(victims).toBe(3);
});

test.each([
  ["ordinary", "revocable", "rejects"],
  ["revocable", "ordinary", "rejects"],
  ["revocable", "no", "runs"],
])("an executor with %s CPUs, given a task with %s CPUs, %s it", (ofExecutor, ofTask, result) => {
  const market = withSpare(3, { owned: 3 });
  const [offer] = market.offers("batch");
  const cpus = { name: "cpus", type: "SCALAR", scalar: { value: 0.5 } };
  const sized = (kind) => [
    ...{ ordinary: [cpus], revocable: [{ ...cpus, revocable: {} }], no: [] }[kind],
    { name: "mem", type: "SCALAR", scalar: { value: 32 } },
  ];
  const executor = {
    executor_id: { value: "e" },
    command: { value: "e" },
    resources: sized(ofExecutor),
  };
  const ids = { name: "t", task_id: { value: "t" }, agent_id: { value: offer.agentId } };
  const launch = { task_infos: [{ ...ids, executor, resources: sized(ofTask) }] };
  const accept = { offer_ids: [{ value: offer.id }], operations: [{ type: "LAUNCH", launch }] };
  const answer = String(market.call("batch", { type: "ACCEPT", accept }));
  expect(answer.includes("TASK_ERROR")).toBe(result === "rejects");
  expect(market.host.state.tables.executor.size).toBe(result === "rejects" ? 0 : 1);
});
