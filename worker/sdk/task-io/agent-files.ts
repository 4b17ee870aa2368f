/** Streams large files and folder listings from agents. Only silence times out. */
import { ANSWER_JSON } from "../../protocol/limits.ts";
import type * as agent from "../../protocol/v1/agent.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { decodeJsonWithin, describeDecodeError } from "../../protocol/wire/json.ts";
import { SchedulerError } from "../error.ts";
import { failure } from "../master-client.ts";
import type { Operator } from "../operator.ts";
import { abortable } from "../transport.ts";

export interface AgentPlace {
  readonly agentId: string;
  /** The path in the agent's file API. */
  readonly path: string;
}

/** The longest wait for more bytes. */
const SILENCE_MS = 30_000;
/** If a client names this type, newer agents send the raw file; older ones send a message. */
const FILE_TYPE = "application/octet-stream";

/** Lists a folder in the agent's order. Throws a `SchedulerError`. */
export async function listFolder(
  operator: Operator,
  { agentId, path }: AgentPlace,
): Promise<readonly mesos.FileInfo[]> {
  const call = { type: "LIST_FILES", list_files: { path } } as const;
  const answer = await openAnswer(operator, agentId, { call, accept: "application/json" });
  const decoder = new TextDecoder();
  let text = "";
  for await (const bytes of answer.bytes) text += decoder.decode(bytes, { stream: true });
  const decoded = decodeJsonWithin("mesos.v1.agent.Response", text + decoder.decode(), ANSWER_JSON);
  if (decoded.ok) return decoded.value.list_files?.file_infos ?? [];
  const problem = describeDecodeError(decoded.error);
  throw new SchedulerError(
    "PROTOCOL",
    `agent ${agentId} sent an invalid LIST_FILES response: ${problem}`,
  );
}

/**
 * A file's bytes from `from` to before `to`; fewer when it was cut meanwhile. Undefined: the agent
 * sends files in messages only, see `Operator.readFile`. Throws a `SchedulerError`.
 */
export async function openFile(
  operator: Operator,
  { agentId, path }: AgentPlace,
  { from, to }: { readonly from: number; readonly to: number },
): Promise<AsyncGenerator<Uint8Array, void> | undefined> {
  const read_file = { path, offset: BigInt(from), length: BigInt(to - from) };
  const accept = `${FILE_TYPE}, application/json`;
  const call = { type: "READ_FILE", read_file } as const;
  const answer = await openAnswer(operator, agentId, { call, accept });
  if (answer.type === FILE_TYPE) return answer.bytes;
  answer.close();
  return undefined;
}

interface OpenAnswer {
  readonly type: string | null;
  readonly bytes: AsyncGenerator<Uint8Array, void>;
  /** Discards the bytes unread. */
  readonly close: () => void;
}

/** Sends a call whose response may be long. Throws a `SchedulerError`. */
export async function openAnswer(
  operator: Operator,
  agentId: string,
  request: { readonly call: agent.Call; readonly accept: string; readonly signal?: AbortSignal },
): Promise<OpenAnswer> {
  const { call, accept, signal: caller } = request;
  const silence = new AbortController();
  const { signal } = silence;
  const abort = (): void => silence.abort(caller?.reason);
  if (caller?.aborted) abort();
  caller?.addEventListener("abort", abort, { once: true });
  const giveUp = (): void => {
    const message = `agent ${agentId} has sent nothing for ${SILENCE_MS / 1_000} s`;
    silence.abort(new SchedulerError("UNAVAILABLE", message));
  };
  let cancelTimer = operator.clock.after(SILENCE_MS, giveUp);
  const resetTimer = (): void => {
    cancelTimer();
    cancelTimer = operator.clock.after(SILENCE_MS, giveUp);
  };
  const done = (): void => {
    cancelTimer();
    caller?.removeEventListener("abort", abort);
  };
  try {
    const response = await operator.openAgentAnswer(agentId, call, { accept, signal });
    resetTimer();
    const close = (): void => {
      done();
      response.body?.cancel().catch(() => {});
    };
    const type = response.headers.get("Content-Type");
    return { type, bytes: bytesOf(response, { signal, resetTimer, done }), close };
  } catch (cause) {
    done();
    throw cause;
  }
}

async function* bytesOf(
  response: Response,
  watch: {
    readonly signal: AbortSignal;
    readonly resetTimer: () => void;
    readonly done: () => void;
  },
): AsyncGenerator<Uint8Array, void> {
  const reader = response.body?.getReader();
  try {
    for (;;) {
      const read = await (reader && abortable(reader.read(), watch.signal));
      if (read === undefined || read.done) return;
      watch.resetTimer();
      yield read.value;
    }
  } catch (cause) {
    throw failure(cause, response.url, watch.signal);
  } finally {
    watch.done();
    reader?.cancel().catch(() => {});
  }
}
