/**
 * The allocator gives the offers that the reference gives, whatever has happened before; under the
 * policy `random`, offers that the reference can give in some order of the clients.
 */

import { expect, test } from "vitest";
import { hasSpare } from "../../../worker/resources/spare.ts";
import { prng } from "../../../worker/std/prng.ts";
import { auditAllocation } from "../../support/audit-allocation.ts";
import { demandsCoverage, seeds } from "../../support/search.ts";
import { searches } from "./happenings.ts";
import { History, isSame } from "./history.ts";

const HISTORIES = seeds(20);
const STEPS = 60;

test.each(searches)(
  "the policy %s, over random histories",
  { timeout: 3_600_000 },
  (_, policy, happen) => {
    let offers = 0;
    let withSpare = 0;
    for (const seed of HISTORIES) {
      const random = prng(seed);
      const history = new History(seed, policy);
      history.apply({ type: "RESTARTED" });
      for (let step = 0; step < STEPS; step++) {
        const decision = happen(history, random);
        if (decision === undefined) continue;
        const where = `seed ${seed}, step ${step}, after ${JSON.stringify(decision.input, noBigInt)}`;
        const { made, expected, missed } = decision;
        if (!isSame(made, expected)) expect(made, where).toEqual(expected);
        expect(missed, `left lying: ${where}`).toEqual([]);
        offers += made.length;
        const { spare } = history.state.tables;
        withSpare += made.filter((it) => spare.has(it.agentId) && hasSpare(it.resources)).length;
        // What is kept is what would be made of the rows; as dear as a start, so not every time.
        if (step % 7 === 0) expect(auditAllocation(history.state), where).toEqual([]);
      }
    }
    // A history in which nothing is ever offered would prove nothing.
    if (demandsCoverage) expect(offers).toBeGreaterThan(5 * HISTORIES.length);
    if (demandsCoverage) expect(withSpare).toBeGreaterThan(HISTORIES.length / 4);
  },
);

function noBigInt(_key: string, value: unknown): unknown {
  return typeof value === "bigint" ? Number(value) : value;
}
