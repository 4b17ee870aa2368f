/**
 * A client for the master's operator API and the agents' APIs. Calls to an agent go through the
 * master, because agents only dial out.
 */

import type { OfTask, OutputParameters } from "../protocol/http/cluster.ts";
import type { ResponseOf } from "../protocol/http/contract.ts";
import type * as link from "../protocol/link/messages.ts";
import type * as rimrock from "../protocol/rimrock/operator.ts";
import type * as agent from "../protocol/v1/agent.ts";
import type * as master from "../protocol/v1/master.ts";
import { Acls, Isolation, Issuers, Secrets, Sessions, Tokens } from "./access.ts";
import { Allocation, Backups, Clusters } from "./cluster.ts";
import type { AccessOptions } from "./credentials.ts";
import { SchedulerError } from "./error.ts";
import { Hooks } from "./hooks.ts";
import { Jobs } from "./jobs.ts";
import { type CallOptions, MasterClient } from "./master-client.ts";
import { inputRecords, processOutput } from "./process-stream.ts";
import { Records } from "./records.ts";
import { type CallArguments, type CalledRoute, type Download, Routes } from "./routes.ts";
import { Runs } from "./runs.ts";
import { Services } from "./services.ts";
import { httpTransport, type Transport } from "./transport.ts";
import { UntypedCalls } from "./untyped-calls.ts";
import { Volumes } from "./volumes.ts";

/** Longer than for the master: a call may have to wait for the agent's next poll. */
const CALL_TIMEOUT_MS = 30_000;

export interface OperatorOptions extends AccessOptions {
  /** Base URL of the master, or of one cluster. */
  readonly master: string;
  readonly transport?: Transport;
  readonly callTimeoutMs?: number;
}

/** Every method rejects with a `SchedulerError` on failure. */
export class Operator extends UntypedCalls {
  readonly records: Records;
  readonly hooks: Hooks;
  readonly runs: Runs;
  readonly jobs: Jobs;
  readonly services: Services;
  readonly volumes: Volumes;
  readonly allocation: Allocation;
  readonly tokens: Tokens;
  readonly secrets: Secrets;
  readonly acls: Acls;
  readonly isolation: Isolation;
  readonly issuers: Issuers;
  readonly sessions: Sessions;
  readonly clusters: Clusters;
  readonly backups: Backups;
  readonly #client: MasterClient;
  readonly #routes: Routes;

  constructor(options: OperatorOptions) {
    const client = new MasterClient({
      transport: httpTransport(),
      callTimeoutMs: CALL_TIMEOUT_MS,
      ...options,
    });
    super(client);
    const routes = new Routes(client);
    this.#client = client;
    this.#routes = routes;
    this.records = new Records(routes, client);
    this.hooks = new Hooks(routes);
    this.runs = new Runs(routes);
    this.jobs = new Jobs(routes);
    this.services = new Services(routes);
    this.volumes = new Volumes(routes);
    this.allocation = new Allocation(routes);
    this.tokens = new Tokens(routes);
    this.secrets = new Secrets(routes);
    this.acls = new Acls(routes);
    this.isolation = new Isolation(routes);
    this.issuers = new Issuers(routes);
    this.sessions = new Sessions(routes);
    this.clusters = new Clusters(routes);
    this.backups = new Backups(routes);
  }

  /** Calls a JSON route of the contract by its name: `call("GET /jobs/job", { name })`. */
  call<R extends CalledRoute>(route: R, ...args: CallArguments<R>): Promise<ResponseOf<R>> {
    return this.#routes.call(route, ...args);
  }

  ask(call: master.Call, options: CallOptions = {}): Promise<master.Response> {
    return this.#client.ask(operatorCall(call), options);
  }

  /** Sends a call that changes the cluster, and resolves once it has taken effect. */
  change(call: master.Call, options: CallOptions = {}): Promise<void> {
    return this.#client.post(operatorCall(call), options);
  }

  whoami(options: CallOptions = {}): Promise<rimrock.Caller> {
    return this.#routes.call("GET /whoami", options);
  }

  openApi(options: CallOptions = {}): Promise<ResponseOf<"GET /openapi.json">> {
    return this.#routes.call("GET /openapi.json", options);
  }

  /** Kills a task of any framework. */
  killTask(kill: rimrock.KillTask, options: CallOptions = {}): Promise<void> {
    return this.#routes.call("POST /kill-task", options, kill);
  }

  /** Begins a drain that moves an agent's service instances, then stops its other tasks. */
  drainAgent(drain: rimrock.SafeDrain, options: CallOptions = {}): Promise<void> {
    return this.#routes.call("POST /drain-agent", options, drain);
  }

  /** The command of a live task, without its environment. */
  taskCommand(task: OfTask, options: CallOptions = {}): Promise<rimrock.TaskCommand> {
    return this.#routes.call("GET /task-command", { ...task, ...options });
  }

  /** The stored tail of an ended task's output. `findOutput` also looks in the sandbox. */
  taskOutput(output: OutputParameters, options: CallOptions = {}): Promise<Download> {
    return this.#routes.bytes("GET /task-output", { ...output, ...options });
  }

  unavailableAgents(options: CallOptions = {}): Promise<rimrock.UnavailableAgents> {
    return this.#routes.call("GET /unavailable-agents", options);
  }

  /** The agent's program, as this deployment serves it. */
  agentFile(options: CallOptions = {}): Promise<Download> {
    return this.#routes.bytes("GET /agent/rimrock-agent.mjs", options);
  }

  agentInstallScript(options: CallOptions = {}): Promise<Download> {
    return this.#routes.bytes("GET /agent/install", options);
  }

  askAgent(agentId: string, call: agent.Call, options: CallOptions = {}): Promise<agent.Response> {
    return this.#client.ask(agentCall(agentId, call), options);
  }

  /** Which file an agent runs, and how its upgrade stands. */
  upgradeStatus(agentId: string, { signal }: CallOptions = {}): Promise<link.UpgradeStatus> {
    return this.#routes.call("GET /agent/:agent/upgrade", { agent: agentId, signal });
  }

  /** Resolves when the agent has begun. Poll `upgradeStatus` then, or it goes back. */
  upgradeAgent(
    agentId: string,
    message: link.Upgrade,
    { signal }: CallOptions = {},
  ): Promise<link.UpgradeStatus> {
    return this.#routes.call("POST /agent/:agent/upgrade", { agent: agentId, signal }, message);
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
      const problem = `agent ${agentId} sent an unexpected READ_FILE response: ${answer.type ?? "empty"}`;
      throw new SchedulerError("PROTOCOL", problem);
    }
    return { data: answer.read_file.data, size: Number(answer.read_file.size) };
  }
}

export function agentPath(agentId: string): string {
  return `/agent/${encodeURIComponent(agentId)}/api/v1`;
}

export function operatorCall(message: master.Call) {
  const answer = "mesos.v1.master.Response";
  return { path: "/api/v1", name: "mesos.v1.master.Call", message, answer } as const;
}

function agentCall(agentId: string, message: agent.Call) {
  const answer = "mesos.v1.agent.Response";
  return { path: agentPath(agentId), name: "mesos.v1.agent.Call", message, answer } as const;
}
