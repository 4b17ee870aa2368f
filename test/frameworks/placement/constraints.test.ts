import { expect, test, vi } from "vitest";
import { checkConstraint } from "../../../worker/sdk/placement/constraints.ts";
import { siteOf } from "../../../worker/sdk/placement/site.ts";
import { Spread } from "../../../worker/sdk/placement/spread.ts";
import { chooseVictims } from "../../../worker/sdk/placement/victims.ts";
import { constraint, offer, place, resources } from "./offers.ts";

const racks = (names: string) => [...names].map((rack, at) => offer(`h${at}`, `rack:${rack}`));
const under = (text: string) => ({ constraints: [constraint(text)] });
const inZone = (host: string, region: string, zone: string) =>
  offer(host, "", { domain: { fault_domain: { region: { name: region }, zone: { name: zone } } } });

test.each([
  ["rack IS a1", true],
  ["rack IS a", false],
  ["size IS 2.500", true],
  ["rack CLUSTER a1", true],
  ["rack CLUSTER b", false],
  ["rack LIKE a\\d", true],
  ["rack LIKE a", false],
  ["rack UNLIKE a", true],
  ["rack UNLIKE a.", false],
  ["span CLUSTER [1-3,5-7]", true],
  ["span HAS 6", true],
  ["span HAS 4", false],
  ["@hostname IS h", true],
  ["none UNLIKE .*", true],
  ["none LIKE .*", false],
  ["none UNIQUE", false],
  ["constructor GROUP_BY", false],
  ["@zone MAX_PER 1", false],
])("the constraint %s admits the agent: %s", (text, fits) => {
  const agent = offer("h", "rack:a1;size:2.50;span:[5-7,1-3]");
  expect(place([agent], under(text)).placements.length > 0).toBe(fits);
});

test.each([
  ["rack UNIQUE", "aabc", 9, [1, 1, 1]],
  ["rack MAX_PER 2", "aab", 9, [2, 2]],
  ["rack CLUSTER", "abc", 9, [9]],
  ["rack GROUP_BY 3", "aab", 9, [3, 3]],
  ["rack GROUP_BY 3", "abcd", 9, [3, 3, 3]],
  ["rack GROUP_BY 3", "ab", 10, [3, 4]],
  ["rack GROUP_BY 3", "a", 2, [1]],
  ["rack GROUP_BY", "aaaabc", 8, [2, 3, 3]],
])("%s on the racks %s spreads %i instances as %j", (text, names, instances, counts) => {
  const { by } = place(racks(names), under(text), { instances });
  expect(Object.values(by("rack")).sort()).toEqual(counts);
});

test("GROUP_BY without a number is not held up by a full rack, but waits for an awaited one", () => {
  const small = offer("small", "rack:c", { resources: resources("cpus:1;mem:10") });
  const needs = under("rack GROUP_BY");
  expect(place([...racks("ab"), small], needs, { instances: 9 }).by("rack")).toEqual({
    a: 4,
    b: 4,
    c: 1,
  });
  const awaited = [siteOf(small)];
  expect(place(racks("ab"), needs, { instances: 9, awaited }).by("rack")).toEqual({ a: 3, b: 3 });
});

test("a value is free again when its instance is removed", () => {
  const spread = new Spread(racks("ab").map(siteOf));
  expect(place(racks("ab"), under("rack GROUP_BY 2"), { spread, instances: 2 }).placements).toEqual(
    [],
  );
  spread.remove({ agentId: "h1" });
  expect(
    place(racks("ab"), under("rack GROUP_BY 2"), { spread, instances: 2 }).placements,
  ).toMatchObject([{ site: { agentId: "h1" } }]);
});

test("instances spread over zones and then hosts, and leave the region only on request", () => {
  const offers = [
    inZone("a1", "home", "a"),
    inZone("a2", "home", "a"),
    inZone("b", "home", "b"),
    inZone("far", "away", "c"),
  ];
  const hosts = (needs: object) => place(offers, needs, { instances: 12 }).by("hostname");
  expect(hosts({})).toEqual({ a1: 3, a2: 3, b: 6 });
  expect(hosts(under("hostname GROUP_BY"))).toEqual({ a1: 4, a2: 4, b: 4 });
  expect(hosts(under("@region IS away"))).toEqual({ far: 12 });
});

test("placing an instance looks at neither every agent nor every instance", () => {
  const spread = new Spread();
  const looks = vi.spyOn(spread, "beside");
  const { by } = place(racks("ab".repeat(100)), under("rack GROUP_BY 2"), {
    instances: 1_000,
    spread,
  });
  expect(new Set(Object.values(by("hostname")))).toEqual(new Set([5]));
  expect(looks.mock.calls.length).toBeLessThan(10 * 1_000);
});

test("victims come from the fullest group, and otherwise in the given order", () => {
  const chosen = (text: string) =>
    chooseVictims(racks("baaab"), { count: 3, siteOf, ...under(text) }).map(
      ({ hostname }) => hostname,
    );
  expect(chosen("rack GROUP_BY")).toEqual(["h1", "h0", "h2"]);
  expect(chosen("rack MAX_PER 3")).toEqual(["h0", "h1", "h2"]);
});

test.each([
  " UNIQUE",
  "a UNIQUE 1",
  "a GROUP_BY 0",
  "a MAX_PER",
  "a MAX_PER 1.5",
  "a IS",
  "a LIKE",
  "a LIKE (",
  "a UNLIKE (x{999}){999}",
])("the constraint '%s' is refused", (text) => {
  expect(checkConstraint(constraint(text))).toBeTypeOf("string");
});
