/** An agent's resources may be split into many parts, but not into any number. */
import { expect, test } from "vitest";
import { Holdings, shareOf } from "../../../worker/api/totals.ts";
import { totalAfter } from "../../../worker/core/operation/apply.ts";
import type { AgentRow } from "../../../worker/core/state/rows.ts";
import { equals, normalize } from "../../../worker/resources/algebra.ts";
import type { Resource, Resources } from "../../../worker/resources/resource.ts";

const plain = (thousandths: number): Resource => ({
  name: "mem",
  reservations: [],
  kind: "SCALAR",
  thousandths,
});
const labelled = (key: string, principal?: string): Resource => ({
  ...plain(1),
  reservations: [{ type: "DYNAMIC", role: "web", principal, labels: { labels: [{ key }] } }],
});
/** Only its total counts. */
const agentWith = (total: Resources) => ({ total }) as AgentRow;
const long = "x".repeat(shareOf("agentReservationBytes"));

test("what is converted takes the place of what is consumed", () => {
  const total = totalAfter(new Holdings(), agentWith([plain(10)]), {
    consumed: [plain(1)],
    converted: [labelled("a")],
  });
  expect(total.ok && equals(total.value, normalize([plain(9), labelled("a")]))).toBe(true);
});

test("a total that would be too long is refused", () => {
  const total = totalAfter(new Holdings(), agentWith([plain(10)]), {
    consumed: [plain(1)],
    converted: [labelled(long)],
  });
  expect(total).toEqual({
    ok: false,
    error: { code: "OVER_SHARE", reason: expect.stringContaining("on one agent") },
  });
});

test("one that is too long already may become shorter", () => {
  const before = normalize([plain(10), labelled(long), labelled("b")]);
  const undo = { consumed: [labelled("b")], converted: [plain(1)] };
  expect(totalAfter(new Holdings(), agentWith(before), undo).ok).toBe(true);
});

test("a principal that has filled its share of an agent leaves room for another", () => {
  const agent = agentWith(normalize([plain(10), labelled(long.slice(500), "greedy")]));
  const reserve = (principal: string) =>
    totalAfter(new Holdings(), agent, {
      consumed: [plain(1)],
      converted: [labelled("y".repeat(500), principal)],
    });
  expect([reserve("greedy").ok, reserve("modest").ok]).toEqual([false, true]);
});

test("a principal's reservations on all agents have a share too", () => {
  const holdings = new Holdings();
  holdings.add("greedy", { reservationBytes: shareOf("reservationBytes") }, 1);
  const reserve = (principal: string) =>
    totalAfter(holdings, agentWith([plain(10)]), {
      consumed: [plain(1)],
      converted: [labelled("a", principal)],
    });
  expect([reserve("greedy").ok, reserve("modest").ok]).toEqual([false, true]);
});
