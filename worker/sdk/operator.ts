/**
 * A client for the master's operator API and the agents' APIs. Calls to an agent go through the
 * master, because agents only dial out.
 */

import type { MessageName, Messages } from "../protocol/descriptors.ts";
import type * as link from "../protocol/link/messages.ts";
import type * as agent from "../protocol/v1/agent.ts";
import type * as master from "../protocol/v1/master.ts";
import type { AccessOptions } from "./credentials.ts";
import { SchedulerError } from "./error.ts";
import { Hooks } from "./hooks.ts";
import { Jobs } from "./jobs.ts";
import {
  type CallOptions,
  type GetOptions,
  type JsonOptions,
  MasterClient,
  type PostOptions,
} from "./master-client.ts";
import { inputRecords, processOutput } from "./process-stream.ts";
import { Records } from "./records.ts";
import { Runs } from "./runs.ts";
import { Services } from "./services.ts";
import { httpTransport, type Transport } from "./transport.ts";

/** Longer than for the master: a call may have to wait for the agent's next poll. */
const CALL_TIMEOUT_MS = 30_000;

export interface OperatorOptions extends AccessOptions {
  /** Base URL of the master, or of one cluster. */
  readonly master: string;
  readonly transport?: Transport;
  readonly callTimeoutMs?: number;
}

export type PutOptions<N extends MessageName> = Pick<PostOptions<N>, "path" | "name" | "message">;

/** Every method rejects with a `SchedulerError` on failure. */
export class Operator {
  readonly records: Records;
  readonly hooks: Hooks;
  readonly runs: Runs;
  readonly jobs: Jobs;
  readonly services: Services;
  readonly #client: MasterClient;

  constructor(options: OperatorOptions) {
    this.#client = new MasterClient({
      transport: httpTransport(),
      callTimeoutMs: CALL_TIMEOUT_MS,
      ...options,
    });
    this.records = new Records(this.#client);
    this.hooks = new Hooks(this.#client);
    this.runs = new Runs(this.#client);
    this.jobs = new Jobs(this.#client);
    this.services = new Services(this.#client);
  }

  ask(call: master.Call, options: CallOptions = {}): Promise<master.Response> {
    return this.#client.ask(operatorCall(call), options);
  }

  /** Sends a call that changes the cluster, and resolves once it has taken effect. */
  change(call: master.Call, options: CallOptions = {}): Promise<void> {
    return this.#client.post(operatorCall(call), options);
  }

  /** Reads one of Rimrock's endpoints: "/policy", "/audit?limit=5". */
  get<A extends MessageName>(get: GetOptions<A>, options: CallOptions = {}): Promise<Messages[A]> {
    return this.#client.get(get, options);
  }

  /** Reads or replaces a document as JSON text: "/acls". */
  json(request: JsonOptions, options: CallOptions = {}): Promise<string> {
    return this.#client.json(request, options);
  }

  /** Reads an endpoint that answers with a file: "/task-output". */
  bytes(path: string, options: CallOptions = {}): Promise<{ headers: Headers; data: Uint8Array }> {
    const read = async (response: Response) => ({
      headers: response.headers,
      data: new Uint8Array(await response.arrayBuffer()),
    });
    return this.#client.read(path, read, options);
  }

  /** Queries an endpoint that takes a message: "/what-if". */
  post<N extends MessageName, A extends MessageName>(
    post: PutOptions<N> & { readonly answer: A },
    options: CallOptions = {},
  ): Promise<Messages[A]> {
    return this.#client.ask(post, options);
  }

  /** Changes one of Rimrock's settings, and resolves once it has taken effect. */
  put<N extends MessageName>(put: PutOptions<N>, options: CallOptions = {}): Promise<void> {
    return this.#client.post({ ...put, method: "PUT" }, options);
  }

  /** Performs an action, such as "/kill-task". The response has no body. */
  act<N extends MessageName>(post: PutOptions<N>, options: CallOptions = {}): Promise<void> {
    return this.#client.post(post, options);
  }

  /** Removes what the path names, such as "/tokens/ID". */
  delete({ path }: { readonly path: string }, options: CallOptions = {}): Promise<void> {
    return this.#client.delete(path, options);
  }

  askAgent(agentId: string, call: agent.Call, options: CallOptions = {}): Promise<agent.Response> {
    return this.#client.ask(agentCall(agentId, call), options);
  }

  /** Which file an agent runs, and how its upgrade stands. */
  upgradeStatus(agentId: string, options: CallOptions = {}): Promise<link.UpgradeStatus> {
    return this.#client.get(upgradeEndpoint(agentId), options);
  }

  /** Resolves when the agent has begun. Poll `upgradeStatus` then, or it goes back. */
  upgradeAgent(
    agentId: string,
    message: link.Upgrade,
    options: CallOptions = {},
  ): Promise<link.UpgradeStatus> {
    const name = "rimrock.link.Upgrade";
    return this.#client.ask({ ...upgradeEndpoint(agentId), name, message }, options);
  }

  /** The agent's answer with its body unread; the caller bounds the wait. */
  openAgentAnswer(
    agentId: string,
    call: agent.Call,
    { accept, signal }: { readonly accept: string; readonly signal: AbortSignal },
  ): Promise<Response> {
    return this.#client.open({ ...agentCall(agentId, call), headers: { Accept: accept } }, signal);
  }

  /**
   * A call whose answer is a stream of ProcessIO. Resolves when the agent has accepted it; the
   * stream ends when the container has, and breaks off with a `SchedulerError`.
   */
  async openAgentStream(
    agentId: string,
    call: agent.Call,
    signal: AbortSignal,
  ): Promise<AsyncGenerator<agent.ProcessIO, void>> {
    const headers = { Accept: "application/recordio", "Message-Accept": "application/x-protobuf" };
    const post = { ...agentCall(agentId, call), headers };
    return processOutput(await this.#client.open(post, signal), signal);
  }

  /** Streams what a client types; resolves when the agent has taken all of it. */
  async sendAgentInput(
    agentId: string,
    input: AsyncIterable<agent.CallAttachContainerInput>,
    signal: AbortSignal,
  ): Promise<void> {
    const headers = {
      "Content-Type": "application/recordio",
      "Message-Content-Type": "application/x-protobuf",
    };
    const upload = { path: agentPath(agentId), headers, body: inputRecords(input) };
    const response = await this.#client.upload(upload, signal);
    await response.body?.cancel();
  }

  /**
   * One piece of a file on an agent; `data` is empty at the end, `size` the whole file's. Bytes.
   */
  async readFile(
    agentId: string,
    file: { readonly path: string; readonly offset: number; readonly length: number },
    options: CallOptions = {},
  ): Promise<{ readonly data: Uint8Array; readonly size: number }> {
    const { path, offset, length } = file;
    const read_file = { path, offset: BigInt(offset), length: BigInt(length) };
    const answer = await this.askAgent(agentId, { type: "READ_FILE", read_file }, options);
    if (answer.read_file === undefined) {
      const problem = `agent ${agentId} answered READ_FILE with ${answer.type ?? "nothing"}`;
      throw new SchedulerError("PROTOCOL", problem);
    }
    return { data: answer.read_file.data, size: Number(answer.read_file.size) };
  }
}

function agentPath(agentId: string): string {
  return `/agent/${encodeURIComponent(agentId)}/api/v1`;
}

function upgradeEndpoint(agentId: string) {
  const path = `/agent/${encodeURIComponent(agentId)}/upgrade`;
  return { path, answer: "rimrock.link.UpgradeStatus" } as const;
}

export function operatorCall(message: master.Call) {
  const answer = "mesos.v1.master.Response";
  return { path: "/api/v1", name: "mesos.v1.master.Call", message, answer } as const;
}

function agentCall(agentId: string, message: agent.Call) {
  const answer = "mesos.v1.agent.Response";
  return { path: agentPath(agentId), name: "mesos.v1.agent.Call", message, answer } as const;
}
