/** A small cluster of the test kit, with what an operator reads about it. */
import { onTestFinished } from "vitest";
import { TestCluster } from "../../../agent/testing/test-cluster.ts";

export function openKit(agents = { a: "cpus:4;mem:8192" }) {
  const cluster = new TestCluster({ agents });
  onTestFinished(() => cluster.close());
  const events = async () =>
    (await cluster.wait(cluster.operator.records.searchEvents({ types: ["alerts"] }))).events;
  return {
    cluster,
    alerts: async () => (await events()).map(({ type }) => type).toReversed(),
    headline: async (subject) => (await cluster.cli(`why ${subject}`)).split("\n")[0],
    async submit(fields) {
      const run = await cluster.operator.runs.create({ command: "work", cpus: 1, ...fields });
      await cluster.advance("10s");
      return run.id;
    },
  };
}
