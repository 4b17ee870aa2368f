/**
 * A client for the master's operator API and the agents' APIs. Calls to an agent go through the
 * master, because agents only dial out.
 */

import { UNROTATED_TYPE } from "../protocol/files/task-output.ts";
import type { OfTask, OutputParameters } from "../protocol/http/cluster.ts";
import type { ResponseOf } from "../protocol/http/contract.ts";
import type * as link from "../protocol/link/messages.ts";
import type * as rimrock from "../protocol/rimrock/operator.ts";
import type * as agent from "../protocol/v1/agent.ts";
import type * as master from "../protocol/v1/master.ts";
import { Acls, Isolation, Issuers, Secrets, Sessions, Tokens } from "./access.ts";
import { Blobs } from "./blobs.ts";
import type { Clock, ClockOptions } from "./clock.ts";
import { Allocation, Backups, Clusters } from "./cluster.ts";
import type { AccessOptions } from "./credentials.ts";
import { SchedulerError } from "./error.ts";
import { Fleets } from "./fleets.ts";
import { Hooks } from "./hooks.ts";
import { Jobs } from "./jobs.ts";
import { type CallOptions, failure, MasterClient } from "./master-client.ts";
import { type PlainIds, withWireIds } from "./plain-ids.ts";
import { Records } from "./records.ts";
import { type CallArguments, type CalledRoute, type Download, Routes } from "./routes.ts";
import { Runs } from "./runs.ts";
import { Services } from "./services.ts";
import { repeating } from "./task-io/bursts.ts";
import { PortForward } from "./task-io/port-forward.ts";
import { inputBursts } from "./task-io/process-input.ts";
import { processOutput } from "./task-io/process-stream.ts";
import { Teams } from "./teams.ts";
import { httpTransport, type Transport } from "./transport.ts";
import { UntypedCalls } from "./untyped-calls.ts";
import { Volumes } from "./volumes.ts";

/** Longer than for the master: a call may have to wait for the agent's next poll. */
const CALL_TIMEOUT_MS = 30_000;

/** The options of an `Operator`. */
export interface OperatorOptions extends AccessOptions, ClockOptions {
  /** The master's URL. For a named cluster, include its path: "https://host/c/blue". */
  readonly master: string;
  /** Sends the HTTP requests. Default: `httpTransport()`. */
  readonly transport?: Transport;
  /** How long to wait for a response. Default: 30,000. */
  readonly callTimeoutMs?: number;
}

/**
 * The client for managing a cluster: services, jobs, runs, secrets, agents and more. It can do what
 * the `rimrock` command does. Every method rejects with a `SchedulerError` on failure.
 */
export class Operator extends UntypedCalls {
  /** Lists of tasks, agents and frameworks; events, history, usage and metrics. */
  readonly records: Records;
  /** Webhooks. */
  readonly hooks: Hooks;
  /** Machines that start and stop on demand. */
  readonly fleets: Fleets;
  /** One-off commands. */
  readonly runs: Runs;
  /** Scheduled jobs, and jobs that run after other jobs. */
  readonly jobs: Jobs;
  /** Long-running services and their deployments. */
  readonly services: Services;
  /** The persistent volumes of services. */
  readonly volumes: Volumes;
  /** Built images and large files. */
  readonly blobs: Blobs;
  /** What each team uses and waits for, its fair share, and its settings. */
  readonly teams: Teams;
  /** The allocation policy, role priorities, and the `why` and `what-if` explanations. */
  readonly allocation: Allocation;
  /** Tokens and other credentials. */
  readonly tokens: Tokens;
  /** Stored secrets. */
  readonly secrets: Secrets;
  /** Access lists. */
  readonly acls: Acls;
  /** Isolation between tenants. */
  readonly isolation: Isolation;
  /** OpenID Connect identity providers. */
  readonly issuers: Issuers;
  /** Browser sign-in. */
  readonly sessions: Sessions;
  /** The clusters of this deployment. */
  readonly clusters: Clusters;
  /** Export, import and point-in-time restore. */
  readonly backups: Backups;
  /** The `clock` option, or the real time. */
  readonly clock: Clock;
  readonly #client: MasterClient;
  readonly #routes: Routes;

  /** Creates a client. It sends no request until you call a method. */
  constructor(options: OperatorOptions) {
    const client = new MasterClient({
      transport: httpTransport(),
      callTimeoutMs: CALL_TIMEOUT_MS,
      ...options,
    });
    super(client);
    const routes = new Routes(client);
    this.clock = client.timing.clock;
    this.#client = client;
    this.#routes = routes;
    this.records = new Records(routes, client);
    this.hooks = new Hooks(routes);
    this.fleets = new Fleets(routes);
    this.runs = new Runs(routes);
    this.jobs = new Jobs(routes);
    this.services = new Services(routes);
    this.volumes = new Volumes(routes);
    this.blobs = new Blobs(routes);
    this.teams = new Teams(this);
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

  /** Calls any JSON route of the HTTP API, with types: `call("GET /jobs/job", { name })`. */
  call<R extends CalledRoute>(route: R, ...args: CallArguments<R>): Promise<ResponseOf<R>> {
    return this.#routes.call(route, ...args);
  }

  /** Sends a read call of the Mesos operator API, such as GET_AGENTS, and returns the response. */
  ask(call: PlainIds<master.Call>, options: CallOptions = {}): Promise<master.Response> {
    return this.#client.ask(operatorCall(call), options);
  }

  /** Sends a Mesos operator call such as UPDATE_QUOTA, and resolves once it has taken effect. */
  change(call: PlainIds<master.Call>, options: CallOptions = {}): Promise<void> {
    return this.#client.post(operatorCall(call), options);
  }

  /** Returns the identity that the master sees for this client's credentials. */
  whoami(options: CallOptions = {}): Promise<rimrock.Caller> {
    return this.#routes.call("GET /whoami", options);
  }

  /** Returns the OpenAPI document of the HTTP API. */
  openApi(options: CallOptions = {}): Promise<ResponseOf<"GET /openapi.json">> {
    return this.#routes.call("GET /openapi.json", options);
  }

  /** Kills a task of any framework. */
  killTask(kill: rimrock.KillTask, options: CallOptions = {}): Promise<void> {
    return this.#routes.call("POST /kill-task", options, kill);
  }

  /**
   * Starts to drain an agent: moves its service instances elsewhere, then stops its other tasks.
   */
  drainAgent(drain: rimrock.SafeDrain, options: CallOptions = {}): Promise<void> {
    return this.#routes.call("POST /drain-agent", options, drain);
  }

  /** Returns the command of an active task, without its environment variables. */
  taskCommand(task: OfTask, options: CallOptions = {}): Promise<rimrock.TaskCommand> {
    return this.#routes.call("GET /task-command", { ...task, ...options });
  }

  /**
   * Returns the end of a terminated task's stdout or stderr from the output bucket. `findOutput`
   * also looks on the task's agent.
   */
  taskOutput(output: OutputParameters, options: CallOptions = {}): Promise<Download> {
    return this.#routes.bytes("GET /task-output", { ...output, ...options });
  }

  /** Lists the agents that are unreachable, stopped, or unable to start tasks. */
  unavailableAgents(options: CallOptions = {}): Promise<rimrock.UnavailableAgents> {
    return this.#routes.call("GET /unavailable-agents", options);
  }

  /** Downloads the agent program that this deployment serves. */
  agentFile(options: CallOptions = {}): Promise<Download> {
    return this.#routes.bytes("GET /agent/rimrock-agent.mjs", options);
  }

  /** Downloads the shell script that installs the agent on a machine. */
  agentInstallScript(options: CallOptions = {}): Promise<Download> {
    return this.#routes.bytes("GET /agent/install", options);
  }

  /** Sends a call of the Mesos agent API to an agent, through the master. */
  askAgent(
    agentId: string,
    call: PlainIds<agent.Call>,
    options: CallOptions = {},
  ): Promise<agent.Response> {
    return this.#client.ask(agentCall(agentId, call), options);
  }

  /** Returns which build an agent runs, and the state of its upgrade. */
  upgradeStatus(agentId: string, { signal }: CallOptions = {}): Promise<link.UpgradeStatus> {
    return this.#routes.call("GET /agent/:agent/upgrade", { agent: agentId, signal });
  }

  /**
   * Starts an agent's upgrade. Afterwards, poll `upgradeStatus`: the agent rolls back unless its
   * new version receives such a call in time.
   */
  upgradeAgent(
    agentId: string,
    message: link.Upgrade,
    { signal }: CallOptions = {},
  ): Promise<link.UpgradeStatus> {
    return this.#routes.call("POST /agent/:agent/upgrade", { agent: agentId, signal }, message);
  }

  /** Like `askAgent`, but returns the raw HTTP response. It has no timeout; use `signal`. */
  openAgentAnswer(
    agentId: string,
    call: PlainIds<agent.Call>,
    { accept, signal }: { readonly accept: string; readonly signal: AbortSignal },
  ): Promise<Response> {
    return this.#client.open({ ...agentCall(agentId, call), headers: { Accept: accept } }, signal);
  }

  /**
   * Sends an agent call that streams a container's output, such as ATTACH_CONTAINER_OUTPUT.
   * Resolves when the agent accepts the call. The stream ends when the container exits, and throws
   * a `SchedulerError` if it is interrupted.
   */
  async openAgentStream(
    agentId: string,
    call: PlainIds<agent.Call>,
    signal: AbortSignal,
  ): Promise<AsyncGenerator<agent.ProcessIO, void>> {
    const headers = { Accept: "application/recordio", "Message-Accept": "application/x-protobuf" };
    const post = { ...agentCall(agentId, call), headers };
    return processOutput(await this.#client.open(post, signal), signal);
  }

  /**
   * Sends input to a container's stdin. The first part names the container. Each burst of parts is
   * one request, sent after the previous one, so input also passes proxies that buffer requests.
   * A request that did not reach the agent is repeated for up to a minute. Resolves when the agent
   * has received all of the input.
   */
  async sendAgentInput(
    agentId: string,
    input: AsyncIterable<PlainIds<agent.CallAttachContainerInput>>,
    signal: AbortSignal,
  ): Promise<void> {
    const headers = {
      "Content-Type": "application/recordio",
      "Message-Content-Type": "application/x-protobuf",
    };
    for await (const body of inputBursts(input, signal)) {
      const init = { method: "POST", headers, body };
      const send = () => this.#client.follow(agentPath(agentId), init, signal);
      const response = await repeating(
        this.#client.timing,
        send,
        ({ hadNoEffect }) => hadNoEffect,
        signal,
      );
      await response.body?.cancel();
    }
    if (signal.aborted) throw failure(signal.reason, this.#client.url, signal);
  }

  /**
   * Starts forwarding a running task's TCP ports, given by number or name. Without `ports`, it
   * forwards the task's only port. Call `close` on the result when you are done.
   */
  async forwardPorts(
    agentId: string,
    task: link.PortForwardStart,
    { signal }: CallOptions = {},
  ): Promise<PortForward> {
    const started = await this.#routes
      .call("POST /agent/:agent/port-forward", { agent: agentId, signal }, task)
      .catch((error: unknown) => {
        if (!SchedulerError.is(error) || error.serverCode !== "NOT_FOUND") throw error;
        const serverMessage = "The control plane is too old to forward ports. Upgrade it.";
        const { status, url } = error;
        throw new SchedulerError("UNSUPPORTED", serverMessage, { status, url, serverMessage });
      });
    const address = { agent: agentId, framework: task.framework_id, task: task.task_id };
    return new PortForward(this.#routes, address, started);
  }

  /**
   * Reads up to `length` bytes at `offset` from a file on an agent. `data` is empty at the end of
   * the file, and `size` is the size of the whole file in bytes. With `checksRotation`, a newer
   * agent sets `isUnrotated` if it has found no `<path>.1` after reading.
   */
  async readFile(
    agentId: string,
    file: { readonly path: string; readonly offset: number; readonly length: number },
    options: CallOptions & { readonly checksRotation?: boolean } = {},
  ): Promise<{ readonly data: Uint8Array; readonly size: number; readonly isUnrotated?: true }> {
    const { path, offset, length } = file;
    const read_file = { path, offset: BigInt(offset), length: BigInt(length) };
    const call = agentCall(agentId, { type: "READ_FILE", read_file });
    const accept = `${options.checksRotation ? `${UNROTATED_TYPE}, ` : ""}application/json`;
    const { message: answer, type } = await this.#client.askAccepting(call, accept, options);
    if (answer.read_file === undefined) {
      const problem = `agent ${agentId} sent an unexpected READ_FILE response: ${answer.type ?? "empty"}`;
      throw new SchedulerError("PROTOCOL", problem);
    }
    const { data, size } = answer.read_file;
    return { data, size: Number(size), ...(type === UNROTATED_TYPE && { isUnrotated: true }) };
  }
}

export function agentPath(agentId: string): string {
  return `/agent/${encodeURIComponent(agentId)}/api/v1`;
}

export function operatorCall(call: PlainIds<master.Call>) {
  const message = withWireIds("mesos.v1.master.Call", call);
  const answer = "mesos.v1.master.Response";
  return { path: "/api/v1", name: "mesos.v1.master.Call", message, answer } as const;
}

function agentCall(agentId: string, call: PlainIds<agent.Call>) {
  const message = withWireIds("mesos.v1.agent.Call", call);
  const answer = "mesos.v1.agent.Response";
  return { path: agentPath(agentId), name: "mesos.v1.agent.Call", message, answer } as const;
}
