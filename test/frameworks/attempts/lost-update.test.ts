import { expect, test } from "vitest";
import { startCluster } from "../support/cluster.ts";

test.each([
  ["REASON_AGENT_DRAINING", "RUNNING", 1],
  [undefined, "KILLED", 0],
])(
  "a run follows the reason %s of a kill that it learns of by reconciliation",
  async (reason, state, tasks) => {
    const cluster = await startCluster({ agents: 2 });
    const { id } = (await cluster.request("POST", "/runs", { command: "work" })).json;
    await cluster.advance(5_000);
    cluster.loseCalls(Infinity);
    cluster.tasks()[0].report({ state: "TASK_KILLED", reason });
    await cluster.advance(1_000);
    cluster.loseCalls(0);
    await cluster.restartMaster();
    await cluster.advance(120_000);
    expect((await cluster.request("GET", `/runs/${id}`)).json.state).toBe(state);
    expect(cluster.tasks()).toHaveLength(tasks);
  },
);
