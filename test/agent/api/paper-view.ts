/**
 * An agent's API over rows alone. It has no containerizer, so a container call that gets past the
 * authorizer fails with a 500. The casts brand ids, and omit the parts that no test reaches.
 */
import { Readable } from "node:stream";
import { answerLinkedCall } from "../../../agent/api/call-request.ts";
import { Counters } from "../../../agent/api/counters.ts";
import { Verbosity } from "../../../agent/api/verbosity.ts";
import type { AgentView } from "../../../agent/api/view.ts";
import type { ContainerId } from "../../../agent/containerizer/containerizer.ts";
import { defaultExecutorTimes } from "../../../agent/core/limits.ts";
import type { RunRow } from "../../../agent/core/rows.ts";
import { newSeq, newState, noRows } from "../../../agent/core/state.ts";
import { History } from "../../../agent/host/stored/history.ts";
import { readCommandLine } from "../../../agent/options/config.ts";
import { PortForwards } from "../../../agent/port-forward/forward.ts";
import type { AgentId, ExecutorId, FrameworkId, TaskId } from "../../../worker/protocol/ids.ts";
import type * as link from "../../../worker/protocol/link/messages.ts";
import { encodeRecord } from "../../../worker/protocol/wire/record-io.ts";
import { ok } from "../../../worker/std/result.ts";

const agentId = "a" as AgentId;

export function paperView(directory: string, hostname = "host"): AgentView {
  const args = ["--master", "http://127.0.0.1:1", "--hostname", hostname, "--insecure-local"];
  const read = readCommandLine({ args, env: {}, readFile: () => ok("") });
  if (!read.ok || read.value.type !== "RUN") throw new Error(JSON.stringify(read));
  const facts = {
    agentInfo: { hostname, port: 5051 },
    ip: "127.0.0.1",
    version: "1.12.0",
    capabilities: [],
    sessionId: "s",
    executorTimes: defaultExecutorTimes,
    hasMachineRestarted: false,
  };
  const state = newState(facts, noRows);
  state.agent.put({ seq: newSeq(state), id: agentId, lastCommand: "0" });
  const taskAround = ([id]: string[]) => state.run.rows().find((run) => run.containerId === id);
  return {
    state,
    config: { ...read.value.config, workDirectory: directory },
    counters: Object.assign(new Counters(), { recoverySeconds: 0 }),
    isolators: [],
    port: 5051,
    startedMs: 0,
    history: new History(directory),
    containers: { alive: () => [], find: () => undefined, taskAround },
    containerizer: { usage: async () => ({ ok: false, error: "GONE" }) },
    collector: { succeeded: 0, failed: 0, pending: 0, ageAllowedMs: 0 },
    fetchCache: { bytesMax: 0, bytesUsed: 0 },
    version: { version: "1.12.0", build_date: "", build_time: 0, build_user: "" },
    forwards: new PortForwards(),
    verbosity: new Verbosity(),
  } as unknown as AgentView;
}

/** `name` is the id of the task, its container and its framework, whose user is `u`. */
export function addRun(
  { state }: AgentView,
  name: string,
  { principal, user, author }: { principal?: string; user?: string; author?: string },
): RunRow {
  const frameworkId = name as FrameworkId;
  const info = JSON.stringify({ user: "u", name, principal, id: { value: name } });
  state.framework.put({ seq: newSeq(state), id: frameworkId, info, capabilities: [] });
  const labels = author && { labels: [{ key: "rimrock.author", value: author }] };
  const task = { name, labels, task_id: { value: name }, agent_id: { value: agentId } };
  return state.run.put({
    seq: newSeq(state),
    agentId,
    frameworkId,
    runNumber: "1",
    containerId: name as ContainerId,
    taskId: name as TaskId,
    executorId: name as ExecutorId,
    info: JSON.stringify({ ...task, command: { value: "true", user } }),
    stage: { state: "RUNNING", startedMs: 1 },
  });
}

export function sandboxOf(name: string): string {
  return `/frameworks/${name}/executors/${name}/runs/latest`;
}

/** The status and body of a call through the link. */
export async function answerOf(
  view: AgentView,
  call: link.CommandCall,
  input: readonly object[] = [],
): Promise<[number, string]> {
  const { status, body } = await responseOf(view, call, input);
  return [status, body];
}

export async function responseOf(
  view: AgentView,
  call: link.CommandCall,
  input: readonly object[],
) {
  const body = Readable.from(input.map((each) => encodeRecord(Buffer.from(JSON.stringify(each)))));
  const { signal } = new AbortController();
  const answer = await answerLinkedCall(view, { call, body, signal }, () => {});
  return { ...answer, body: "body" in answer ? String(answer.body) : "a stream" };
}
