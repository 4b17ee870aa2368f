/** The example in docs/examples/custom-policy compiles here and keeps the policy contract. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { policies } from "../../../worker/core/allocator/policies/index.ts";
import { Cluster } from "./cluster.ts";
import { memory } from "./memory.ts";

const read = (path: string): string => readFileSync(new URL(path, import.meta.url), "utf8");
const page = read("../../../docs/guides/sharing.md");

test("the example is the tested file, as it would be in the directory of policies", () => {
  const file = read("./memory.ts")
    .replace('"../../../worker/core/allocator/policy.ts"', '"../policy.ts"')
    .replace('"../../../worker/core/allocator/policies/role-tree.ts"', '"./role-tree.ts"');
  expect(read("../../../docs/examples/custom-policy/memory.ts")).toBe(file);
});

test("the page names every policy that there is", () => {
  for (const name of Object.keys(policies)) expect(page).toContain(`| \`${name}\``);
});

test("by memory, a client that has the least of it by its weight comes first, whatever else it has", () => {
  const cluster = new Cluster(memory).add("a:f1", "b:f2", "c:f3").role("c", { weight: 4 });
  cluster.give("a:f1", { cpus: 50, mem: 1 });
  cluster.give("b:f2", { cpus: 1, mem: 2 });
  cluster.give("c:f3", { cpus: 1, mem: 3 });
  expect(cluster.order()).toEqual(["c:f3", "a:f1", "b:f2"]);
});
