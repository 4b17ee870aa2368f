/** The part of a team's limit that waits for the team's first claim. Agents have 4 cpus. */
import { expect, test } from "vitest";
import { cpusIn, Market } from "./market.ts";

/** "lab" has a limit of 5, and claims 2 CPUs on a1, which "batch" fills. a2 is free. */
function waiting(limitSeconds?: number): Market {
  const market = new Market(1, ["batch"]);
  market.occupy([{ cpus: 4, limitSeconds }]);
  market.say("suppress batch");
  market.quota("lab", "limits", 5);
  market.subscribe("lab");
  market.claim("lab", { resources: { cpus: 2 }, agents: [market.idOf("a1")] });
  market.say("agent a2 cpus=4");
  market.say("tick 1s");
  return market;
}

const offered = (market: Market) => market.offers("lab").reduce((sum, it) => sum + cpusIn(it), 0);

test.each([
  [undefined, 3],
  [600, 3],
  [36_000, 4],
])("behind a time limit of %s s, the team's other work is offered %i CPUs", (limit, cpus) => {
  expect(offered(waiting(limit))).toBe(cpus);
});

test("the quota is set aside again after a restart", () => {
  const market = waiting();
  market.say("evict");
  market.subscribe("lab");
  market.say("tick 1s");
  expect(offered(market)).toBe(3);
});

test("the quota is offered once the claim is withdrawn", () => {
  const market = waiting();
  market.launch(market.offers("lab")[0], [{ cpus: 3 }]);
  market.say("tick 2s");
  expect(offered(market)).toBe(0);
  market.request("lab", { claims: [] });
  market.say("tick 2s");
  expect(offered(market)).toBe(1);
});

test("a claim that keeps quota idle is paused after an hour without progress", () => {
  const market = waiting();
  market.launch(market.offers("lab")[0], [{ cpus: 3 }]);
  market.say("tick 3602s");
  expect(market.standing("lab").status).toMatchObject({ state: "PAUSED", cause: "STALLED" });
  expect(offered(market)).toBe(1);
});

test("a claim that keeps no quota idle is not paused", () => {
  const market = waiting();
  market.launch(market.offers("lab")[0], [{ cpus: 3 }]);
  market.quota("lab", "limits", 3);
  market.say("tick 3602s");
  expect(market.standing("lab").status.state).toBe("HOLDING");
});
