/** Which tasks of services and jobs get the trace of a request. */
import { expect, test } from "vitest";
import { app, openShell } from "./shell.ts";

const [first, second] = ["ab12", "ef56"].map((id) => `00-${id.repeat(8)}-${"cd34".repeat(4)}-01`);

async function openTraced() {
  const { cluster, operator } = await openShell();
  const send = async (line, body, traceparent) => {
    const [method, path] = line.split(" ");
    const answer = await cluster.request(method, path, body, { headers: { traceparent } });
    expect(answer.status, answer.text).toBeLessThan(300);
    await cluster.advance(1_000);
  };
  const fail = async () => {
    cluster.tasks()[0].end("TASK_FAILED");
    await cluster.advance(20_000);
  };
  const traces = () => cluster.plane.state.tables.task.rows().map((task) => task.traceparent);
  return { cluster, operator, send, fail, traces };
}

test("a deployment's tasks have its trace, and a later successor has none", async () => {
  const { send, fail, traces } = await openTraced();
  await send("POST /v2/apps", app("web"), first);
  await send("PUT /v2/apps/web", { instances: 2 }, second);
  expect(traces()).toEqual([first, second]);
  await fail();
  expect(traces()).toEqual([second, undefined]);
});

test("a run by hand keeps its trace for all attempts, and a restart brings its own", async () => {
  const { cluster, operator, send, fail, traces } = await openTraced();
  await operator.jobs.save({ name: "a", cmd: "work", retries: 1 });
  await send("POST /jobs/run?name=a", undefined, first);
  expect(traces()).toEqual([first]);
  cluster.restartFramework("jobs");
  await fail();
  await cluster.advance(120_000);
  expect(traces()).toEqual([first]);
  await fail();
  await send("POST /jobs/retry?name=a", undefined, second);
  expect(traces()).toEqual([second]);
});

test("a run that is due has no trace", async () => {
  const { cluster, send, traces } = await openTraced();
  await send("POST /jobs", { name: "a", cmd: "work", schedule: "* * * * *" }, first);
  await cluster.advance(60_000);
  expect(traces()).toEqual([undefined]);
});
