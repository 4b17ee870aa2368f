/** Finds the task whose log a request names, and reads that log from the task's agent. */

import type { Answer, ErrorAnswer } from "../../api/answer.ts";
import { masterEndpoints } from "../../api/master-endpoints.ts";
import { refusedCall } from "../../api/master-errors.ts";
import { logErrors } from "../../api/output-errors.ts";
import { sandboxPath } from "../../protocol/files/task-output.ts";
import type { RunLogParameters } from "../../protocol/http/cluster.ts";
import type { InstancePage, LaunchedTask } from "../../protocol/runs/runs.ts";
import { isFinal } from "../../protocol/task-state.ts";
import { decodeJson } from "../../protocol/wire/json.ts";
import { err, ok, type Result } from "../../std/result.ts";
import type { EdgeAnswer, EdgeContext } from "../context.ts";
import { targetOf } from "../target.ts";
import { relayed } from "./agent-api.ts";

export interface LogSource {
  readonly task: LaunchedTask;
  readonly framework: string;
  readonly attempt: number;
  /** The task writes no more, or its instance has given it up. */
  readonly hasEnded: boolean;
  readonly path: string;
  /** For messages. */
  readonly what: string;
}

/** One response of READ_FILE is never longer. */
const PIECE_BYTES = 64 * 1024;
/** Each piece and each file is a request to the agent. */
const TAIL_BYTES = 64 * PIECE_BYTES;
const FILES_MAX = 100;
const LINE_FEED = 0x0a;

/** The runs framework hides the runs that the caller may not see. */
export async function findSource(
  context: EdgeContext,
  { instance: number = 1, attempt: asked, task: name, stream = "stdout", follow }: RunLogParameters,
): Promise<Result<LogSource, EdgeAnswer>> {
  const { cluster, principal } = context.var;
  const { url } = context.req;
  const id = context.req.param("id") ?? "";
  const { permission } = masterEndpoints["/runs/:id/log"];
  const caller = await cluster.master.admit(principal, "READ_RUNS", permission);
  if (!caller.ok) return err(refusedCall(caller.error));
  const listed = await cluster.framework("runs").request({
    type: "VISIT",
    caller: caller.value,
    clusterUrl: new URL(url).origin + targetOf(url).prefix,
    method: "GET",
    path: `/runs/${encodeURIComponent(id)}/instances?cursor=${number - 1}&limit=1`,
    headers: {},
  });
  if (!listed.ok) return err(listed);
  const { instances, frameworkId: framework = "" }: InstancePage = JSON.parse(await listed.text());
  const [instance] = instances;
  const whole = `instance ${number} of run ${id}`;
  if (instance?.number !== number) return err(logErrors.LOG_NOT_FOUND(whole));

  const all = [...instance.earlierTasks, ...instance.tasks];
  const latest = Math.max(0, ...all.map(attemptOf));
  // A follower waits for the retry, whereas a reader wants to know why there is one.
  const attempt = asked ?? Math.max(1, latest + Number(!!follow && instance.state === "WAITING"));
  const what = attempt === 1 ? whole : `attempt ${attempt} of ${whole}`;
  const isLive = instance.state === "WAITING" || instance.state === "RUNNING";
  if (attempt > latest && isLive) return err(logErrors.LOG_NOT_STARTED(what));
  if (attempt > latest && attempt > 1) return err(logErrors.LOG_NOT_FOUND(what));
  const tasks = all.filter((it) => attemptOf(it) === attempt);
  if (tasks.length === 0)
    return err(logErrors.LOG_GONE(what, latest ? "only 10 attempts are kept" : "it never started"));
  const task = tasks.find((it) =>
    name === undefined ? !it.sidecar : it.id.slice(it.id.lastIndexOf(".") + 1) === name,
  );
  if (task === undefined) return err(logErrors.LOG_NOT_FOUND(`task '${name}' in ${what}`));
  const hasEnded = isFinal(task.state) || !isLive || !instance.tasks.includes(task);
  if (task.state === "TASK_STAGING" && !hasEnded) return err(logErrors.LOG_NOT_STARTED(what));
  const { containerId: container, parentContainerId: parent } = task;
  const executor = parent === undefined ? task.id : task.id.slice(0, task.id.lastIndexOf("."));
  const path = `${sandboxPath({ framework, executor, container, parent })}/${stream}`;
  return ok({ task, framework, attempt, hasEnded, path, what });
}

/** Task IDs are `RUN[.INSTANCE][_tryN][.TASK]`, and a run's ID ends in 8 hex digits. */
function attemptOf({ id }: LaunchedTask): number {
  return Number(/^[^.]+-[0-9a-f]{8}(?:\.\d+)?_try(\d+)(?:\.|$)/.exec(id)?.[1] ?? 1);
}

/** The master and the agent check that the caller may read the sandbox. */
export async function readFile(
  context: EdgeContext,
  { task }: LogSource,
  file: { path: string; offset: number; length: number; accept: string },
): Promise<Result<Response, Answer>> {
  const read_file = { path: file.path, offset: BigInt(file.offset), length: BigInt(file.length) };
  const call = { call: { type: "READ_FILE", read_file }, accept: file.accept } as const;
  const answer = await relayed(context, call, undefined, task.agent.id);
  if (!(answer instanceof Response)) return err(answer);
  if (answer.ok) return ok(answer);
  const headers = { "Content-Type": answer.headers.get("Content-Type") ?? "text/plain" };
  return err({ status: answer.status, headers, body: await answer.text() });
}

/** Returns where the last lines begin, from the start of the oldest file. */
export async function findTail(
  context: EdgeContext,
  source: LogSource,
  lines: number,
): Promise<Result<number, Answer>> {
  const read = async (path: string, offset: number, length: number) => {
    const accept = "application/json";
    const answer = await readFile(context, source, { path, offset, length, accept });
    if (!answer.ok) return answer;
    const decoded = decodeJson("mesos.v1.agent.Response", await answer.value.text());
    const file = decoded.ok ? decoded.value.read_file : undefined;
    return file ? ok(file) : err(unreachable(source));
  };
  const files: { readonly path: string; readonly size: number }[] = [];
  while (files.length < FILES_MAX) {
    const path = files.length === 0 ? source.path : `${source.path}.${files.length}`;
    const file = await read(path, 0, 0);
    if (file.ok) files.push({ path, size: Number(file.value.size) });
    else if (file.error.status === 404 && files.length > 0) break;
    else return file;
  }
  const total = files.reduce((sum, { size }) => sum + size, 0);
  const tail = new Tail(total, lines);
  for (const { path, size } of files) {
    for (let end = size; end > 0 && tail.wantsMore; end -= PIECE_BYTES) {
      const piece = await read(path, Math.max(0, end - PIECE_BYTES), Math.min(end, PIECE_BYTES));
      if (!piece.ok) return piece;
      tail.prepend(piece.value.data);
    }
  }
  return ok(tail.start);
}

/** Counts lines backwards from the end of a log. An unterminated last line counts too. */
export class Tail {
  readonly #size: number;
  #lines: number;
  start: number;

  constructor(size: number, lines: number) {
    this.#size = size;
    this.#lines = lines;
    this.start = size;
  }

  get wantsMore(): boolean {
    return this.#lines > 0 && this.#size - this.start < TAIL_BYTES;
  }

  /** Takes the bytes before `start`. */
  prepend(data: Uint8Array): this {
    for (let at = data.length - 1; at >= 0 && this.wantsMore; at--) {
      if (data[at] === LINE_FEED && this.start < this.#size) this.#lines--;
      if (this.#lines > 0) this.start--;
    }
    return this;
  }
}

export function unreachable({ what, task }: LogSource): ErrorAnswer {
  return logErrors.LOG_UNREACHABLE(what, task.agent.hostname);
}
