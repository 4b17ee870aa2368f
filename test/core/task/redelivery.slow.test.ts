/** A repeated update costs another acknowledgement, which must not add to an overload. */
import { expect, test } from "vitest";
import { RecordedCluster } from "../operator/recorded-cluster.ts";

test.each([
  [1, 5_000],
  [500, 5_000],
  [3_000, 30_000],
  [12_500, 120_000],
])("with %i unacknowledged updates, one is repeated only after %i ms", (count, waitMs) => {
  const cluster = new RecordedCluster();
  const { host } = cluster;
  cluster.registerAgent();
  const frameworkId = cluster.subscribe("slow");
  const ids = Array.from({ length: Math.ceil(count / 500) }, (_, at) => `task-${at}`);
  for (const id of ids) cluster.launch(frameworkId, id);
  const tasks = [...host.state.tables.task.values()];
  const updates = Array.from({ length: count }, (_, at) => {
    const { id, run } = tasks[at % tasks.length];
    const uuid = new Uint8Array(Uint32Array.of(at, 0, 0, 0).buffer);
    const status = { task_id: { value: id }, state: "TASK_RUNNING", uuid };
    const framework_id = { value: frameworkId };
    return { framework_id, status, latest_state: status.state, run_number: BigInt(run) };
  });
  const { relayId, sessionId: session_id } = host.state.tables.agent.get(cluster.agentId);
  let report_number = 0;
  const sentAfter = (durationMs, reported) => {
    host.nowMs += durationMs;
    const sender = { agent_id: { value: cluster.agentId }, session_id };
    const report = { ...sender, report_number: ++report_number, updates: reported };
    const { effects } = cluster.apply({
      type: "RELAY_BATCH",
      relayId,
      messages: [{ type: "REPORT", report }],
    });
    return effects.filter(({ event }) => event?.type === "UPDATE").length;
  };
  expect(sentAfter(0, updates)).toBe(ids.length);
  const first = updates.slice(0, 1);
  expect([sentAfter(waitMs - 1, first), sentAfter(1, first)]).toEqual([0, 1]);
});
