/**
 * What `why` says and what the allocator does are of one mind: where nothing stands against an
 * offer, one has been made, or is about to be.
 */
import { expect, test } from "vitest";
import type { WhyFacts } from "../../../worker/core/operator/rimrock/why/why.ts";
import { questions } from "../../../worker/core/questions.ts";
import type { MasterState } from "../../../worker/core/state/state.ts";
import { prng } from "../../../worker/std/prng.ts";
import { demandsCoverage, seeds } from "../../support/search.ts";
import { happen } from "../allocator/happenings.ts";
import { History } from "../allocator/history.ts";

const HISTORIES = seeds(20);
const STEPS = 60;

test.each(["drf", "priority", "random"])("the policy %s", { timeout: 600_000 }, (policy) => {
  const seen = new Set<string>();
  for (const seed of HISTORIES) {
    const history = new History(seed, policy);
    const random = prng(seed);
    history.apply({ type: "RESTARTED" });
    for (let step = 0; step < STEPS; step++) {
      happen(history, random);
      const { state, nowMs } = history;
      const waits = state.allocation.hasWork() || state.allocation.wakeAtMs() !== undefined;
      for (const framework of state.tables.framework.rows()) {
        const { groups, standings } = whyOf(state, nowMs, framework.id);
        for (const { reason } of groups) seen.add(reason);
        const wanting = standings.filter(({ problem }) => problem === undefined);
        const roles = new Set(wanting.map(({ client }) => client.role));
        const available = groups.find(({ reason }) => reason === "AVAILABLE");
        const left = available?.clients?.filter(({ role }) => roles.has(role)) ?? [];
        expect(waits ? [] : left, `seed ${seed}, step ${step}`).toEqual([]);
      }
    }
  }
  if (!demandsCoverage) return;
  const lost = policy === "random" ? "DRAWN" : "LOWER_SHARE";
  // All of these come up, or little is proved.
  const common = ["OFFERED", "REFUSED", "IN_USE", "QUOTA_LIMIT", lost];
  expect([...seen]).toEqual(expect.arrayContaining(common));
});

function whyOf(state: MasterState, nowMs: number, framework: string): WhyFacts {
  const served = questions.WHY;
  if (served === undefined) throw new Error("WHY is a read");
  const reading = served(state, nowMs, { type: "WHY", why: { framework } }, {});
  for (;;) {
    const { done, value } = reading.next();
    if (done !== true) continue;
    if (!value.ok || value.value.why === undefined) throw new Error("why is answered");
    return value.value.why;
  }
}
