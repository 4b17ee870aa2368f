/** The agent decides on sandboxes and containers with the rights that the master relays. */
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { linkLatest, sandboxPath } from "../../../agent/host/sandbox.ts";
import type * as agent from "../../../worker/protocol/v1/agent.ts";
import { addRun, answerOf, paperView, sandboxOf } from "./paper-view.ts";

const directory = mkdtempSync(join(tmpdir(), "rimrock-places-"));
const view = paperView(directory);
afterAll(() => rmSync(directory, { recursive: true }));

function start(...[name, facts]: [string, Parameters<typeof addRun>[2]]) {
  const run = addRun(view, name, facts);
  const folder = sandboxPath(directory, run);
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "stdout"), name);
  linkLatest(directory, run);
  return { run, folder };
}

const mine = start("mine", { principal: "p" });
const theirs = start("theirs", { principal: "q" });
start("rooted", { principal: "p", user: "root" });
start("ownerless", {});

/** Calls with a framework token of the principal `p`. */
function ask(call: agent.Call, acls: object = {}) {
  const rights = { is_framework: true, roles: ["*"], acls: JSON.stringify(acls) };
  const restricted = { call: { call_id: "", call, principal: "p" }, rights };
  return answerOf(view, { call_id: "c", call: { type: "UNKNOWN" }, restricted });
}

const read = async (path: string, acls?: object) =>
  (await ask({ type: "READ_FILE", read_file: { path, offset: 0n } }, acls))[0];
const log = (name: string) => `${sandboxOf(name)}/stdout`;
const notRoot = [{ principals: { type: "NONE" }, users: { values: ["root"] } }];

test("a framework reads its own sandboxes, and no path or link leads to another's", async () => {
  symlinkSync(theirs.folder, join(mine.folder, "link"));
  expect(await read(log("mine"))).toBe(200);
  expect(await read(`${mine.folder}/stdout`)).toBe(200);
  expect(await read(`${sandboxOf("mine")}/link/stdout`)).toBe(404);
  for (const path of [
    log("theirs"),
    log("ownerless"),
    log("unknown"),
    `${theirs.folder}/stdout`,
    `/frameworks/mine/../..${log("theirs")}`,
    `${sandboxOf("mine")}/../../../../../..${log("theirs")}`,
  ]) {
    expect(await read(path), path).toBe(403);
  }
});

test("the author of a built-in framework's task reads that sandbox, and no other", async () => {
  start("authored", { principal: "rimrock:marathon", author: "p" });
  start("foreign", { principal: "rimrock:marathon", author: "q" });
  start("labelled", { principal: "q", author: "p" });
  const forgotten = "/frameworks/authored/executors/other/runs/latest/stdout";
  const paths = [log("authored"), log("foreign"), log("labelled"), forgotten];
  expect(await Promise.all(paths.map((path) => read(path)))).toEqual([200, 403, 403, 403]);
});

test("a framework id that spells another's in escaped bytes does not open its sandbox", async () => {
  start("é", { principal: "q" });
  start("\uefc3\uefa9", { principal: "p" });
  expect(await read(log("\uefc3\uefa9"))).toBe(403);
});

test("a sandbox keeps its owner and its user after task and framework have ended", async () => {
  const { run } = start("ended", { principal: "p", user: "root" });
  const { state, history } = view;
  state.run.delete(state.changes.at(-1)?.key ?? "");
  state.framework.delete(run.frameworkId);
  history.keep(state.changes);
  state.completedRun.put({ ...run, endedMs: 2 });
  expect(state.run.rows()).not.toContain(run);
  expect(await read(log("ended"))).toBe(200);
  expect(await read(log("ended"), { access_sandboxes: notRoot })).toBe(403);
  expect(await read(log("mine"), { access_sandboxes: notRoot })).toBe(200);
});

test.each([
  ["mine", undefined, {}, true],
  ["theirs", undefined, {}, false],
  ["mine", undefined, { run_tasks: notRoot }, true],
  ["mine", "root", { run_tasks: notRoot }, false],
  ["mine", "0", { run_tasks: notRoot }, false],
  ["rooted", "", { run_tasks: notRoot }, false],
  ["mine", "root", { run_tasks: notRoot, launch_nested_container_sessions_as_user: [] }, true],
  ["mine", "root", { launch_nested_container_sessions_as_user: notRoot }, false],
  ["rooted", "u", { launch_nested_container_sessions_under_parent_with_user: notRoot }, false],
])("exec in %s as %j under %j is allowed: %s", async (task, user, acls, isAllowed) => {
  const container_id = { value: "new", parent: { value: task } };
  const launch_nested_container_session = { container_id, command: { value: "id", user } };
  const [status] = await ask(
    { type: "LAUNCH_NESTED_CONTAINER_SESSION", launch_nested_container_session },
    acls,
  );
  expect(status).toBe(isAllowed ? 500 : 403);
});

test("a framework launches no standalone container, even under its task's id", async () => {
  const launch_container = { container_id: { value: "mine" } };
  expect((await ask({ type: "LAUNCH_CONTAINER", launch_container }))[0]).toBe(403);
});

test.each(["GET_TASKS", "GET_CONTAINERS"] as const)(
  "%s shows the caller's own, by the task's user",
  async (type) => {
    const [, text] = await ask({ type }, { view_tasks: notRoot, view_containers: notRoot });
    expect(text).toContain("mine");
    expect(text).not.toMatch(/theirs|ownerless|rooted/);
  },
);

test("an agent refuses a call whose lists it does not know", async () => {
  expect(await read(log("mine"), { of_a_later_release: [] })).toBe(501);
});

const MARKER = "hunter2";
const variables = [{ name: "MARATHON_APP_ID", value: MARKER }];

test.each([
  ["marked", { budget: "/a", confidential: true }],
  ["released", { budget: "/a" }],
])("a viewer gets only the logs of a %s confidential task", async (name, rimrock_terms) => {
  const { run, folder } = start(name, {});
  writeFileSync(join(folder, "app.conf"), MARKER);
  const command = { value: MARKER, environment: { variables }, uris: [{ value: MARKER }] };
  const docker = { image: "i", parameters: [{ key: "entrypoint", value: MARKER }] };
  const info = {
    ...JSON.parse(run.info),
    ...{ command, rimrock_terms, health_check: { command }, container: { type: "DOCKER", docker } },
  };
  const status = { task_id: { value: name }, state: "TASK_RUNNING", data: btoa(MARKER) };
  view.state.run.put({ ...run, info: JSON.stringify(info), status: JSON.stringify(status) });
  const ask = (call, is_viewer = true) => answerOf(view, { call_id: "c", call, is_viewer });
  const read = async (path, isViewer) =>
    (await ask({ type: "READ_FILE", read_file: { path, offset: 0n } }, isViewer))[0];
  const list = async (path) => (await ask({ type: "LIST_FILES", list_files: { path } }))[0];
  const sandbox = sandboxOf(name);
  expect([await read(log(name)), await list(sandbox)]).toEqual([200, 200]);
  for (const path of [`${sandbox}/app.conf`, `${folder}//app.conf`, `${sandbox}/stdout/x`])
    expect([await read(path), await list(path)]).toEqual([403, 403]);
  expect(await read(`${sandbox}/app.conf`, false)).toBe(200);
  expect(await read(`${sandboxOf("mine")}/missing`)).toBe(404);
  expect(await read(`${sandboxOf("forgotten.instance-1")}/app.conf`)).toBe(403);
  for (const type of ["GET_STATE", "GET_TASKS", "GET_EXECUTORS", "GET_CONTAINERS"]) {
    const [code, text] = await ask({ type, get_containers: {} });
    expect([code, text.includes(name)], type).toEqual([200, true]);
    expect(text, type).not.toMatch(new RegExp(`${MARKER}|${btoa(MARKER)}`));
  }
});
