import { expect, test } from "vitest";
import { startCluster } from "../../support/cluster.ts";

test("only a new job makes up for a start in the past; a moved one waits for its next time", async () => {
  const cluster = await startCluster({ nowMs: Date.UTC(2026, 0, 31, 12) });
  const startedHours: number[] = [];
  cluster.onLaunch = (task) => {
    startedHours.push(new Date(cluster.nowMs()).getUTCHours());
    task.run();
    task.end("TASK_FINISHED");
  };
  for (const start of ["2026-01-01T07:00:00Z", "2026-01-01T08:00:00Z"]) {
    const job = { name: "invoices", command: "x", disk: 1, schedule: `R/${start}/P1D` };
    expect((await cluster.request("POST", "/v1/scheduler/iso8601", job)).status).toBe(204);
    await cluster.advance(5_000);
  }
  expect(startedHours).toEqual([12]);
  const { json } = await cluster.request("GET", "/v1/scheduler/jobs");
  expect(json[0].schedule).toMatch(/^R\/2026-02-01T08:00/);
});
