/** Request ids, traces, and the log lines that carry them. */
import { afterEach, expect, test, vi } from "vitest";
import { errorLine } from "../../agent/cli/toolkit/terminal/error-line.ts";
import { launchOf } from "../../agent/core/container-launch.ts";
import { containerSpec } from "../../agent/core/container-spec.ts";
import { readableLine } from "../../agent/dev/readable-log.ts";
import { parseTraceparent } from "../../worker/protocol/trace.ts";
import { Operator } from "../../worker/sdk/operator.ts";
import { Lab, scalar } from "../access/walk/lab.ts";
import { addRun, paperView } from "../agent/api/paper-view.ts";
import { TestDeployment } from "../control-plane/deployment.ts";
import * as bench from "../core/agent/bench.ts";
import { edge, requestId } from "../http/edge.ts";

const [trace_id, span_id] = ["ab12".repeat(8), "cd34".repeat(4)];
const traceparent = `00-${trace_id}-${span_id}-01`;

afterEach(() => {
  vi.restoreAllMocks();
});

test.each([traceparent, ` ${traceparent}\t`, `cc-${trace_id}-${span_id}-09-more`])(
  "the traceparent %j is valid",
  (text) => {
    expect(parseTraceparent(text)).toBe(traceparent);
  },
);

test.each([
  traceparent.toUpperCase(),
  traceparent.slice(0, -1),
  `${traceparent}-more`,
  `${traceparent}, ${traceparent}`,
  `${traceparent}\nA=b`,
  `ff-${trace_id}-${span_id}-01`,
  `cc-${trace_id}-${span_id}-01more`,
  `00-${"0".repeat(32)}-${span_id}-01`,
  `00-${trace_id}-${"0".repeat(16)}-01`,
])("the traceparent %j is ignored", (text) => {
  expect(parseTraceparent(text)).toBeUndefined();
});

test("every answer has an id of its own, and an ordinary request logs nothing", async () => {
  const logs = (["log", "warn", "error"] as const).map((method) => vi.spyOn(console, method));
  const site = await TestDeployment.start();
  const sent = { as: site.admin, headers: { "X-Request-Id": "mine", traceparent: "broken" } };
  const answers = [
    await site.request("/state", sent),
    await site.request("/state", { ...sent, method: "HEAD" }),
    await site.request("/events", sent),
    await site.request("/nothing", sent),
    await site.request("/state"),
  ];
  expect(answers.map(({ status }) => status)).toEqual([200, 200, 200, 404, 401]);
  const ids = new Set(answers.map(({ headers }) => headers.get("X-Request-Id")));
  expect([...ids]).toEqual(answers.map(() => requestId));
  expect([...logs.flatMap(({ mock }) => mock.calls), ...site.plane().logged]).toEqual([]);
});

test("a failure is logged under the answer's id and the caller's trace, without the query", async () => {
  const log = vi.spyOn(console, "error").mockImplementation(() => {});
  const answer = await edge().request("/state?key=hidden", { headers: { traceparent } });
  const request_id = answer.headers.get("X-Request-Id");
  expect(log.mock.calls.map(([line]) => JSON.parse(line))).toEqual([
    {
      time: expect.any(String),
      level: "error",
      message: expect.stringContaining("is not expected"),
      component: "edge",
      cluster_id: "default",
      method: "GET",
      path: "/state",
      request_id,
      trace_id,
      span_id,
    },
  ]);
  const operator = new Operator({
    master: "http://master.example",
    transport: { send: async () => answer },
  });
  expect(await operator.whoami().catch(errorLine)).toContain(`(request ID ${request_id})`);
});

test("the local log is text, in which a message cannot pose as a line or command a terminal", () => {
  const line = {
    time: "T",
    level: "warn",
    message: "a\u001b[2J\nT INFO b",
    principal: "p turn=1",
    turn: 2,
  };
  expect(readableLine(JSON.stringify(line))).toBe(
    'T WARN a\\u001b[2J principal="p turn=1" turn=2\n  T INFO b',
  );
  for (const other of ["workerd: text", "{}", "null"]) expect(readableLine(other)).toBe(other);
});

test("tasks and groups reach their agent with their trace, even if the master restarts first", async () => {
  const lab = await Lab.start();
  const task = (name: string) => lab.task(name, { command: { value: "true" } });
  const executor = {
    type: "DEFAULT",
    executor_id: { value: "e" },
    framework_id: { value: lab.framework.frameworkId },
    resources: [scalar("cpus", 0.1), scalar("mem", 32), scalar("disk", 32)],
  };
  await lab.accept({ type: "LAUNCH", launch: { task_infos: [task("t")] } }, { traceparent });
  await lab.accept(
    { type: "LAUNCH_GROUP", launch_group: { executor, task_group: { tasks: [task("g")] } } },
    { traceparent },
  );
  const plane = lab.site.plane();
  const relays = plane.state.tables.relay.rows();
  plane.master.evict();
  for (const { id } of relays) plane.relay(id).evict();
  const body = { ...lab.session, poll_number: 1, acknowledged_command: 0 };
  const { commands } = await lab.json("/agent-link/v1/relay/relay-1/poll", {
    as: lab.tokens.agent,
    body,
  });
  const launches = commands.filter(({ type }: { type: string }) => type.startsWith("RUN_"));
  expect(launches[0]).not.toHaveProperty("traceparent");
  expect(launches.slice(1)).toMatchObject([
    { type: "RUN_TASK", traceparent },
    { type: "RUN_TASK_GROUP", traceparent },
  ]);
});

test("a task's own TRACEPARENT wins over that of its ACCEPT", () => {
  const view = paperView("/nonexistent");
  const {
    framework,
    task,
    executor: _,
    ...launch
  } = launchOf(view.state, { ...addRun(view, "t", {}), traceparent });
  const facts = { ...launch, ip: "127.0.0.1", port: 1, sandboxDirectory: "/s", user: undefined };
  const command = { environment: { variables: [{ name: "TRACEPARENT", value: "own" }] } };
  expect(containerSpec(framework, task, facts).environment.TRACEPARENT).toBe(traceparent);
  expect(containerSpec(framework, { ...task, command }, facts).environment.TRACEPARENT).toBe("own");
});

const executor_id = { value: "e" };

test.each([
  ["the tasks of a group", { executor_id, type: "DEFAULT" as const }, ["a", "b"]],
  ["a custom executor", { executor_id, command: { value: "./e" } }, ["e"]],
])("the agent launches %s in the command's trace", (_, executor, ids) => {
  const task_group = { tasks: [bench.task("a"), bench.task("b")] };
  const run_task_group = { framework: bench.framework("f1"), executor, task_group };
  const effects = new bench.Bench().commands({
    type: "RUN_TASK_GROUP",
    number: 1n,
    run_task_group,
    traceparent,
  });
  expect(effects.filter(({ type }) => type === "LAUNCH")).toMatchObject(
    ids.map((value) => ({ task: { task_id: { value } }, traceparent })),
  );
});
