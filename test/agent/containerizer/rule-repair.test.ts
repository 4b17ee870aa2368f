import { expect, test } from "vitest";
import { rulesIn } from "../../../agent/containerizer/network/machine-view.ts";
import { restorationOf, rulesOf } from "../../../agent/containerizer/network/rule-repair.ts";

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
