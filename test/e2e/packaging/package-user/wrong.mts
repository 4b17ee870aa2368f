/** What the package's types must reject. It needs no types but TypeScript's own. */
import { applyCompose } from "rimrock/compose";
import type { Operator } from "rimrock/sdk";
import { everySeed, LocalCluster, TestCluster } from "rimrock/testing";

const cluster = new TestCluster({ agents: { a1: "cpus:1" } });
const local = await LocalCluster.start({ agents: 2 });
export const operators: Operator[] = [cluster.operator, local.operator];
export const found: number = await local.until(async (): Promise<number | undefined> => 1);

// @ts-expect-error: the files are a list.
await applyCompose(cluster.operator, { files: "compose.yaml" });
// @ts-expect-error: there is no such option.
new TestCluster({ machines: {} });
// @ts-expect-error: a duration has a unit.
await cluster.advance(10);
// @ts-expect-error: there is no such call.
cluster.lose("ACEPT");
// @ts-expect-error: an exit code is a number.
cluster.tasks(() => ({ exits: "1" }));
// @ts-expect-error: the operator is typed.
await cluster.operator.services.scale("web", "3");
// @ts-expect-error: the test gets a typed cluster.
await everySeed(1, async (each) => each.nothing());
// @ts-expect-error: only `start` makes one.
new LocalCluster();
// @ts-expect-error: its agents are counted.
await LocalCluster.start({ agents: { a1: "cpus:1" } });
// @ts-expect-error: real time cannot be advanced.
await local.advance("1s");
