/**
 * With an authorizer that denies everything, no request reveals or changes anything on an agent,
 * over HTTP or through the link. This agent has no containerizer, so a call that got past the
 * authorizer would fail with a 500.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, expect, test, vi } from "vitest";
import { hostsOf } from "../../../agent/api/access.ts";
import type { ExecutorApiPorts } from "../../../agent/api/executor-request.ts";
import { type Listener, listen } from "../../../agent/api/server.ts";
import type { AgentView } from "../../../agent/api/view.ts";
import {
  type AgentPath,
  agentCalls,
  agentEndpoints,
  executorCalls,
} from "../../../worker/api/agent-calls.ts";
import * as authorizer from "../../../worker/api/authorizer.ts";
import type { CallEntry } from "../../../worker/api/call.ts";
import { logAccept } from "../../../worker/protocol/files/log-stream.ts";
import type * as agent from "../../../worker/protocol/v1/agent.ts";
import { encodeJson } from "../../../worker/protocol/wire/json.ts";
import { encodeRecord } from "../../../worker/protocol/wire/record-io.ts";
import { addRun, answerOf, paperView } from "./paper-view.ts";

type Question = { readonly type: string; readonly user?: string };

const rules = {
  deniesAll: false,
  denies: (_action: Question): boolean => false,
  asked: [] as unknown[],
};
vi.spyOn(authorizer, "isAuthorized").mockImplementation((identity, action) => {
  rules.asked.push(identity);
  // The master refuses the callers that lack this right.
  if (action.type === "READ_CLUSTER") return true;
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
  view = paperView(directory, `${MARK}-host`);
  addRun(view, MARK, {});
  const opened = await listen({ host: "127.0.0.1", port: 0 });
  if (!opened.ok) throw new Error(opened.error);
  listener = opened.value;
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
  return await answerOf(
    view,
    { call_id: "c", call: { type, ...part }, principal: "p", ...more },
    input,
  );
}

async function get(path: string, init?: RequestInit): Promise<[number, string]> {
  const answer = await fetch(`http://127.0.0.1:${listener.port}${path}`, init);
  return [answer.status, await answer.text()];
}

const [LINKED, LOCAL] = [{ value: "p" }, {}];

function expectAskedAbout(...callers: readonly object[]): void {
  const asked = new Map(rules.asked.map((identity) => [JSON.stringify(identity), identity]));
  expect([...asked.values()]).toEqual(callers);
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
  expectAskedAbout(LINKED);
});

test("raw files, pushed logs and container input are denied like messages", async () => {
  rules.deniesAll = true;
  expect((await linked("READ_FILE", { accept: logAccept({ offset: 0, waits: true }) }))[0]).toBe(
    403,
  );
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
  expectAskedAbout(LINKED, LOCAL);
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
    expectAskedAbout(LOCAL);
  },
);

test.each(served)("with everything denied, %s gets the same answer over HTTP", async (type) => {
  rules.deniesAll = true;
  const { needs }: CallEntry<agent.Call> = agentCalls[type];
  const part = needs && { [needs]: parts[needs] ?? { container_id } };
  const body = encodeJson("mesos.v1.agent.Call", { type, ...part });
  const headers = { "Content-Type": "application/json" };
  expect(await get("/api/v1", { method: "POST", headers, body })).toEqual(await linked(type));
  expectAskedAbout(LOCAL, LINKED);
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

const run = `${MARK}/executors/${MARK}/runs/latest`;

test.each([`/frameworks/${run}`, `frameworks/${run}`, `/frameworks//${run}`])(
  "the authorizer learns whose sandbox %s is",
  async (path) => {
    rules.deniesAll = false;
    rules.denies = ({ user }) => user === "u";
    const call = { call_id: "", call: { type: "LIST_FILES", list_files: { path } } };
    const restricted = { call, rights: { is_framework: false, acls: "{}" } };
    expect((await linked("UNKNOWN", { restricted }))[0]).toBe(403);
  },
);
