/**
 * With an authorizer that denies everything, no request reveals or changes anything on an agent,
 * over HTTP or through the link. This agent has no containerizer, so a call that got past the
 * authorizer would fail with a 500.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { afterAll, beforeAll, beforeEach, expect, test, vi } from "vitest";
import { hostsOf } from "../../../agent/api/access.ts";
import { answerLinkedCall } from "../../../agent/api/call-request.ts";
import { Counters } from "../../../agent/api/counters.ts";
import type { ExecutorApiPorts } from "../../../agent/api/executor-request.ts";
import { type Listener, listen } from "../../../agent/api/server.ts";
import { Verbosity } from "../../../agent/api/verbosity.ts";
import type { AgentView } from "../../../agent/api/view.ts";
import { readCommandLine } from "../../../agent/config.ts";
import { containerId } from "../../../agent/containerizer/containerizer.ts";
import { defaultExecutorTimes } from "../../../agent/core/limits.ts";
import { newSeq, newState, noRows } from "../../../agent/core/state.ts";
import { History } from "../../../agent/shell/history.ts";
import {
  type AgentPath,
  agentCalls,
  agentEndpoints,
  executorCalls,
} from "../../../worker/api/agent-calls.ts";
import * as authorizer from "../../../worker/api/authorizer.ts";
import type { CallEntry } from "../../../worker/api/call.ts";
import type { AgentId, ExecutorId, FrameworkId, TaskId } from "../../../worker/protocol/ids.ts";
import type * as agent from "../../../worker/protocol/v1/agent.ts";
import { encodeJson } from "../../../worker/protocol/wire/json.ts";
import { encodeRecord } from "../../../worker/protocol/wire/record-io.ts";
import { defined } from "../../../worker/std/assert.ts";
import { ok } from "../../../worker/std/result.ts";

type Question = { readonly type: string; readonly user?: string };

const rules = {
  deniesAll: false,
  denies: (_action: Question): boolean => false,
  asked: [] as unknown[],
};
vi.spyOn(authorizer, "authenticate").mockReturnValue({ value: "p" });
vi.spyOn(authorizer, "isAuthorized").mockImplementation((identity, action) => {
  rules.asked.push(identity);
  return !rules.deniesAll && !rules.denies(action);
});
vi.spyOn(authorizer, "sightOf").mockImplementation((identity) => {
  rules.asked.push(identity);
  return rules.deniesAll ? () => false : undefined;
});

/** Every name on the agent contains this word. */
const MARK = "hidden";

const directory = mkdtempSync(join(tmpdir(), "rimrock-authorizer-"));
let view: AgentView;
let listener: Listener;

beforeAll(async () => {
  const args = ["--master", "http://127.0.0.1:1", "--hostname", `${MARK}-host`, "--insecure-local"];
  const read = readCommandLine({ args, env: {}, readFile: () => ok("") });
  if (!read.ok || read.value.type !== "RUN") throw new Error(JSON.stringify(read));
  const { config } = read.value;
  const state = newState(
    {
      agentInfo: { hostname: `${MARK}-host`, port: 5051 },
      ip: "127.0.0.1",
      version: "1.12.0",
      capabilities: [],
      sessionId: "s",
      executorTimes: defaultExecutorTimes,
      hasMachineRestarted: false,
    },
    noRows,
  );
  const frameworkId = `${MARK}-framework` as FrameworkId;
  const info = JSON.stringify({ user: "u", name: frameworkId, id: { value: frameworkId } });
  state.framework.put({ seq: newSeq(state), id: frameworkId, info, capabilities: [] });
  const id = containerId(`${MARK}-container`);
  const taskId = `${MARK}-task`;
  const agentId = "a" as AgentId;
  state.agent.put({ seq: newSeq(state), id: agentId, lastCommand: "0" });
  const task = { name: taskId, task_id: { value: taskId }, agent_id: { value: agentId } };
  state.run.put({
    seq: newSeq(state),
    agentId,
    frameworkId,
    runNumber: "1",
    containerId: defined(id.ok ? id.value : undefined, "a container's id"),
    taskId: taskId as TaskId,
    executorId: taskId as ExecutorId,
    info: JSON.stringify({ ...task, command: { value: "true" } }),
    stage: { state: "RUNNING", startedMs: 1 },
  });
  const counters = new Counters();
  counters.recoverySeconds = 0;
  const opened = await listen({ host: "127.0.0.1", port: 0 });
  if (!opened.ok) throw new Error(opened.error);
  listener = opened.value;
  // The view omits the parts that no denied call may reach.
  view = {
    state,
    config,
    counters,
    isolators: [],
    port: listener.port,
    startedMs: 0,
    history: new History(directory),
    containers: { alive: () => [], taskAround: () => undefined },
    containerizer: { usage: async () => ({ ok: false, error: "GONE" }) },
    collector: {},
    fetchCache: {},
    version: { version: "1.12.0", build_date: "", build_time: 0, build_user: "" },
    verbosity: new Verbosity(),
  } as unknown as AgentView;
  const access = { hosts: hostsOf(listener.port, []), token: undefined };
  listener.serve(view, { access, log: () => {}, executors: {} as ExecutorApiPorts });
});
beforeEach(() => {
  rules.asked.length = 0;
});
afterAll(() => {
  listener.close();
  rmSync(directory, { recursive: true });
});

const container_id = { value: `${MARK}-container`, parent: { value: "p" } };
const parts: { readonly [P in keyof agent.Call]?: object } = {
  get_metrics: {},
  set_logging_level: { level: 1, duration: { nanoseconds: 1n } },
  list_files: { path: "/" },
  read_file: { path: "/", offset: 0n },
};

async function linked(
  type: agent.CallType,
  more: object = {},
  input: readonly object[] = [],
): Promise<[number, string]> {
  const { needs }: CallEntry<agent.Call> = agentCalls[type];
  const part = needs === undefined ? {} : { [needs]: parts[needs] ?? { container_id } };
  const request = {
    call: { call_id: "c", call: { type, ...part }, principal: "p", ...more },
    body: Readable.from(input.map((each) => encodeRecord(Buffer.from(JSON.stringify(each))))),
    signal: new AbortController().signal,
  };
  const answer = await answerLinkedCall(view, request, () => {});
  return [answer.status, "body" in answer ? String(answer.body) : "a stream"];
}

async function get(path: string, init?: RequestInit): Promise<[number, string]> {
  const answer = await fetch(`http://127.0.0.1:${listener.port}${path}`, init);
  return [answer.status, await answer.text()];
}

function expectCallerWasAuthorized(): void {
  expect(rules.asked).not.toEqual([]);
  for (const identity of rules.asked) expect(identity).toEqual({ value: "p" });
}

test("while nothing is denied there is something to see", async () => {
  rules.deniesAll = false;
  for (const type of [
    "GET_STATE",
    "GET_FRAMEWORKS",
    "GET_EXECUTORS",
    "GET_TASKS",
    "GET_CONTAINERS",
    "GET_AGENT",
    "GET_FLAGS",
  ] as const) {
    expect(await linked(type)).toEqual([200, expect.stringContaining(MARK)]);
  }
  for (const path of ["/state", "/containers", "/flags", "/files/debug"]) {
    expect(await get(path)).toEqual([200, expect.stringContaining(MARK)]);
  }
});

const served = (Object.keys(agentCalls) as agent.CallType[]).filter(
  (type) => agentCalls[type].kind !== "NOT_SERVED" && type !== "ATTACH_CONTAINER_INPUT",
);

test.each(served)("with everything denied, %s shows and does nothing", async (type) => {
  rules.deniesAll = true;
  const [status, text] = await linked(type);
  expect(text).not.toContain(MARK);
  const { kind } = agentCalls[type].permission;
  expect([status, text]).toEqual([kind === "ACTION" || kind === "CONTAINER" ? 403 : 200, text]);
  expectCallerWasAuthorized();
});

test("raw files and container input are denied like messages", async () => {
  rules.deniesAll = true;
  expect((await linked("READ_FILE", { accept: "application/octet-stream" }))[0]).toBe(403);
  const type = "ATTACH_CONTAINER_INPUT";
  const record = { type, attach_container_input: { type: "CONTAINER_ID", container_id } };
  expect((await linked(type, { records: "application/json" }, [record]))[0]).toBe(403);
  const headers = {
    "Content-Type": "application/recordio",
    "Message-Content-Type": "application/json",
  };
  const body = Buffer.from(encodeRecord(Buffer.from(JSON.stringify(record))));
  expect((await get("/api/v1", { method: "POST", headers, body }))[0]).toBe(403);
  expectCallerWasAuthorized();
});

test.each(Object.keys(agentEndpoints) as AgentPath[])(
  "with everything denied, %s",
  async (path) => {
    rules.deniesAll = true;
    const { kind } = agentEndpoints[path].permission;
    const [status, text] = await get(`${path}?path=/frameworks/${MARK}-framework`);
    expect(text).not.toContain(MARK);
    if (kind === "ACTION" || kind === "CONTAINER") expect([status, text]).toEqual([403, text]);
    if (kind === "VIEW") expect(status).toBe(200);
    expectCallerWasAuthorized();
  },
);

test.each(served)("with everything denied, %s gets the same answer over HTTP", async (type) => {
  rules.deniesAll = true;
  const { needs }: CallEntry<agent.Call> = agentCalls[type];
  const part = needs && { [needs]: parts[needs] ?? { container_id } };
  const body = encodeJson("mesos.v1.agent.Call", { type, ...part });
  const headers = { "Content-Type": "application/json" };
  expect(await get("/api/v1", { method: "POST", headers, body })).toEqual(await linked(type));
  expectCallerWasAuthorized();
});

test.each(Object.keys(executorCalls))("an executor's %s needs its token", async (type) => {
  const body = JSON.stringify({ type, framework_id: { value: "f" }, executor_id: { value: "e" } });
  const headers = { "Content-Type": "application/json" };
  expect((await get("/api/v1/executor", { method: "POST", headers, body }))[0]).toBe(401);
});

test("reading the logging level does not permit setting it", async () => {
  rules.deniesAll = false;
  rules.denies = ({ type }) => type === "SET_LOG_LEVEL";
  expect((await get("/logging/toggle?level=1&duration=1mins"))[0]).toBe(403);
  expect(await get("/logging/toggle")).toEqual([200, "0\n"]);
});

const run = `${MARK}-framework/executors/e/runs/latest`;

test.each([
  `path=/frameworks/${run}`,
  `path=frameworks/${run}`,
  `path=/frameworks//${run}`,
  `path=/frameworks/${run}&path=/`,
  `path=/frameworks/${run}&container_id=c`,
])("the authorizer learns whose sandbox is read by ?%s", async (query) => {
  rules.deniesAll = false;
  rules.denies = ({ user }) => user === "u";
  expect((await get(`/files/browse?${query}`))[0]).toBe(403);
});
