import { expect, test } from "vitest";
import { startCluster } from "../support/cluster.ts";

test.each([
  ["REASON_AGENT_DRAINING", "TASK_KILLED", "RUNNING", 1],
  ["REASON_AGENT_DRAINING", "TASK_GONE_BY_OPERATOR", "RUNNING", 1],
  [undefined, "TASK_KILLED", "KILLED", 0],
])(
  "a run follows the reason %s of a %s that it learns of by reconciliation",
  async (reason, end, state, tasks) => {
    const cluster = await startCluster({ agents: 2 });
    const { id } = (await cluster.request("POST", "/runs", { command: "work" })).json;
    await cluster.advance(5_000);
    cluster.loseCalls(Infinity);
    cluster.tasks()[0].report({ state: end, reason });
    await cluster.advance(1_000);
    cluster.loseCalls(0);
    await cluster.restartMaster();
    await cluster.advance(120_000);
    expect((await cluster.request("GET", `/runs/${id}`)).json.state).toBe(state);
    expect(cluster.tasks()).toHaveLength(tasks);
  },
);
