import { expect, test } from "vitest";
import { rulesIn } from "../../../agent/containerizer/network/machine-view.ts";
import { withoutNeighbors } from "../../../agent/containerizer/network/repairs.ts";
import {
  leftoverChains,
  restorationOf,
  rulesOf,
} from "../../../agent/containerizer/network/rule-repair.ts";

const machine = rulesIn(`*filter
:CNI-ADMIN - [0:0]
:CNI-FORWARD - [0:0]
-A FORWARD -j CNI-ISOLATION-STAGE-1
-A FORWARD -j CNI-FORWARD
-A FORWARD -j REJECT
-A CNI-ADMIN -s 192.0.2.9/32 -j DROP
-A CNI-FORWARD -j CNI-ADMIN
-A CNI-FORWARD -s 10.0.0.2/32 -j ACCEPT
-A CNI-FORWARD -s 10.0.0.20/32 -j ACCEPT
COMMIT`);
const wanted = rulesOf(machine, { id: "a", addresses: ["10.0.0.2"] });
const repairWithout = (pattern: RegExp): string =>
  restorationOf(wanted, new Set(machine.filter((rule) => !pattern.test(rule))));

test("the rules of the operator and of other containers are not restored", () => {
  expect(repairWithout(/REJECT|DROP|10\.0\.0\.20/)).toBe("");
});

test("restored rules accept nothing before the isolation rules and the operator's overrides", () => {
  expect(repairWithout(/CNI-FORWARD/)).toBe(`*filter
-N CNI-FORWARD
-A CNI-FORWARD -s 10.0.0.2/32 -j ACCEPT
-I CNI-FORWARD 1 -j CNI-ADMIN
-I FORWARD 2 -j CNI-FORWARD
COMMIT
`);
});

const chain = (id) => `CNI-DN-${id.repeat(21)}`;
const mark = (id) => `nat -A ${chain(id)} -s 127.0.0.1/32 -j CNI-HOSTPORT-SETMARK`;
const redirect = (id) => `nat -A ${chain(id)} -j DNAT --to-destination 10.0.0.2:80`;
const jump = (id) => `nat -A CNI-HOSTPORT-DNAT --comment "dnat id: \\"${id}\\"" -j ${chain(id)}`;
const mappings = (id) => [mark(id), redirect(id), jump(id)];

test("a container does not adopt the port mappings of its neighbors", () => {
  const all = [...mappings("a"), ...mappings("b")];
  expect(rulesOf(all, { id: "a", addresses: [] })).toEqual(mappings("a"));
});

test("the neighbors' rules that an earlier release has recorded are dropped", () => {
  const rules = { iptables: [mark("b"), ...mappings("a"), mark("c")] };
  const record = { id: "a", networks: [], hasRules: true, rules };
  expect(withoutNeighbors(record)).toEqual({ iptables: mappings("a") });
});

test("a chain is a leftover only if it redirects nothing, and nothing jumps to it", () => {
  const all = [
    ...mappings("a"),
    mark("b"),
    ...[mark("c"), redirect("c")],
    // Its only port was unmapped.
    ...[mark("d"), jump("d")],
    ...[mark("e"), `nat -A OUTPUT -g ${chain("e")}`],
    `nat :${chain("f")} -`,
    "nat -A CNI-DN-mine -j CNI-HOSTPORT-SETMARK",
  ];
  expect([...leftoverChains(all)]).toEqual([chain("b")]);
});
