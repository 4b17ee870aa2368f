import { expect, test } from "vitest";
import { Market } from "./market.ts";

function marketOf(domains: readonly string[]) {
  const market = new Market(0, ["gang"]);
  for (const [at, domain] of domains.entries())
    market.say(`agent a${at} cpus=4${domain && ` --domain=${domain}`}`);
  const domainsOf = () =>
    market.delivered("gang").map(({ agentId }) => domains[Number(market.nameOf(agentId).slice(1))]);
  return { market, domainsOf };
}

test("any framework's gang gets one zone, unless its claim has 'spread'", () => {
  for (const [spread, expected] of [
    [false, ["west/a", "west/a"]],
    [true, ["east/a", "west/a"]],
  ] as const) {
    const { market, domainsOf } = marketOf(["east/a", "west/a", "east/b", "west/a"]);
    market.claim("gang", { count: 2, together: true, spread });
    expect(domainsOf()).toEqual(expected);
  }
});

test("a search that takes several turns finds the only zone that is large enough", () => {
  const small = Array.from({ length: 300 }, (_, at) => `east/z${at % 150}`);
  const { market, domainsOf } = marketOf(["east/big", ...small, "east/big", "east/big"]);
  market.claim("gang", { count: 3, together: true });
  expect(domainsOf()).toEqual(["east/big", "east/big", "east/big"]);
});
