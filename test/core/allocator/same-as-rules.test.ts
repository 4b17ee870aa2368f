/** The engine is only a shortcut: every turn makes the same offers with it as without it. */
import { expect, test, vi } from "vitest";
import { Engine } from "../../../worker/core/allocator/engine/engine.ts";
import type { StampedInput } from "../../../worker/core/state/input.ts";
import type { MasterState } from "../../../worker/core/state/state.ts";
import { whatIf } from "../../../worker/core/what-if.ts";
import { prng } from "../../../worker/std/prng.ts";
import { demandsCoverage, seeds } from "../../support/search.ts";
import { searches } from "./happenings.ts";
import { History } from "./history.ts";

const HISTORIES = seeds(10);
const STEPS = 60;

/** The offers that would be outstanding after the turn if the rules alone allocated every agent. */
function offersByRules(state: MasterState, stamped: StampedInput) {
  const decide = vi.spyOn(Engine.prototype, "decide").mockImplementation(({ agents, maker }) => {
    const hasQuota = state.tables.role.rows().some(({ quota }) => quota !== undefined);
    if (hasQuota) for (const agent of agents) maker.allocateAgent(agent, "GUARANTEED");
    for (const agent of agents) maker.allocateAgent(agent, "REST");
    return [];
  });
  try {
    return whatIf(state, stamped, () => state.tables.offer.rows());
  } finally {
    decide.mockRestore();
  }
}

test.each(searches)("the policy %s", { timeout: 3_600_000 }, (_, policy, happen) => {
  let offers = 0;
  for (const seed of HISTORIES) {
    const random = prng(seed);
    const history = new History(seed, policy);
    history.apply({ type: "RESTARTED" });
    let expected = history.state.tables.offer.rows();
    history.beforeStep = (stamped) => {
      expected = offersByRules(history.state, stamped);
    };
    for (let step = 0; step < STEPS; step++) {
      offers += happen(history, random)?.made.length ?? 0;
      expect(history.state.tables.offer.rows(), `seed ${seed}, step ${step}`).toEqual(expected);
    }
  }
  // A history without offers would prove nothing.
  if (demandsCoverage) expect(offers).toBeGreaterThan(5 * HISTORIES.length);
});
