/** What was kept for one service must not start other work of the same framework. */
import { expect, test } from "vitest";
import { Batches } from "../../../worker/frameworks/core/batches.ts";

const offer = (value: string, rimrock_terms?: object, agent = "a1") => ({
  id: { value },
  agent_id: { value: agent },
  rimrock_terms,
});

test("kept resources form a batch of their own for each claim, before other offers", () => {
  const batches = new Batches().sort(
    [
      offer("plain"),
      offer("web", { claim_id: "web", kept: true }),
      offer("db", { claim_id: "db", kept: true }),
    ],
    0,
  );
  expect(batches.map(({ offers, isKept }) => [offers.map(({ id }) => id.value), isKept])).toEqual([
    [["web"], true],
    [["db"], true],
    [["plain"], undefined],
  ]);
});

test("a gang's delivery is not merged with an ordinary offer of the same agent", () => {
  const terms = { claim_id: "gang", claim_offers: 2 };
  const arrived = [offer("first", terms), offer("second", terms, "a2"), offer("plain")];
  const batches = new Batches().sort(arrived, 0);
  expect(batches.map(({ offers }) => offers.map(({ id }) => id.value))).toEqual([
    ["first", "second"],
    ["plain"],
  ]);
});
