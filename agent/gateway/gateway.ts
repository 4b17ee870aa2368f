/**
 * The agent's side of the gateway: adopts, starts, replaces and stops its process (decision 36).
 *
 * 1. The agent remembers what it has asked for, and repeats it to each gateway that it connects to.
 * 2. An agent on trial starts no process: that would outlive a rollback.
 */

import { createHash } from "node:crypto";
import { closeSync, existsSync, mkdirSync, openSync, writeFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { type Address, addressText } from "../../worker/protocol/services/endpoints.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { identityOf } from "../containerizer/supervisor/ends.ts";
import type { Found } from "../dns/directory.ts";
import type { DnsHost } from "../dns/task-server.ts";
import type { Find } from "../dns/zone.ts";
import type { EndpointCopy } from "../endpoints/copy.ts";
import {
  type GatewayRecord,
  gatewayFolder,
  runningGateway,
  stopGateway,
} from "../host/gateway-record.ts";
import type { Log } from "../host/log.ts";
import { isOnTrial } from "../host/on-trial.ts";
import { changeBetween, type Services } from "../router/table.ts";
import { ignoreErrors, tryFile } from "../system/files.ts";
import { Semaphore } from "../system/waiting.ts";
import {
  type AgentRequest,
  type Call,
  callsOver,
  isPortKey,
  type Reply,
  type Request,
  type Role,
  type Settings,
  type Status,
  VERSION,
} from "./messages.ts";
import { OUTER_PORTS_VARIABLE, OuterPorts } from "./outer-ports.ts";
import { Servers } from "./servers.ts";

/** The text of the gateway's bundle, put in by the bundler (`dev/bundle.mjs`). */
declare const RIMROCK_GATEWAY: string;

const NODE_FLAGS = ["--max-old-space-size=512", "--max-semi-space-size=4", "--v8-pool-size=1"];
/** Longer than a handover may take. */
const HUNG_SECONDS = 15;
const RETRY_MS = 60_000;
const METRICS_WAIT_MS = 1_000;

export interface GatewayOptions {
  readonly workDirectory: string;
  readonly master: URL;
  readonly dieWithParent: boolean;
  readonly endpoints: EndpointCopy;
  readonly log: Log;
}

interface Peer {
  readonly call: Call<Request, Reply>;
  /** Absent: the servers run in the agent. */
  readonly process?: GatewayRecord & { readonly socket: Socket };
}

export function whyClosed(errno: string): string {
  return errno.endsWith("EADDRINUSE") ? "another program uses it" : errno;
}

export class Gateway implements DnsHost {
  find: Find | undefined;
  onRestart: (() => void) | undefined;
  /** As of the last reply. */
  #status: Status = { mark: "", hasCopy: false, metrics: {}, addresses: {} };
  readonly #options: GatewayOptions;
  readonly #folder: string;
  readonly #turns = new Semaphore(1);
  readonly #addresses = new Map<Role, Address>();
  /** Why each address could not be opened again, as of the last attempt. */
  readonly #reopenErrors = new Map<Role, string>();
  readonly #outerPorts: OuterPorts | undefined;
  #settings: Settings;
  /** What the peer has been sent. */
  #services: Services;
  #peer: Peer | undefined;
  #local: Servers | undefined;
  #digest: string | undefined;
  #retryMs = 0;
  #isLeaving = false;

  constructor(options: GatewayOptions) {
    const { master, dieWithParent, endpoints } = options;
    this.#options = options;
    this.#folder = gatewayFolder(options.workDirectory);
    const outerSocket = process.env[OUTER_PORTS_VARIABLE];
    this.#outerPorts = outerSocket ? new OuterPorts(outerSocket) : undefined;
    this.#settings = {
      master: master.href,
      parent: dieWithParent && { identity: identityOf(process.ppid) },
      ...(!isOnTrial() && { agentFile: fileURLToPath(import.meta.url) }),
    };
    endpoints.onChange(() => void this.#inTurn(() => this.#sendServices()));
    // With its parent gone, the agent may exit at a deadline, without `leave`.
    if (dieWithParent) process.on("exit", (code) => code || stopGateway(this.#folder, "SIGKILL"));
  }

  get mark(): string {
    return this.#status.mark;
  }

  get publishedPorts(): Status["published"] {
    return this.#status.published;
  }

  /** Sentences about the router and the DNS servers. The publisher reports its own ports. */
  get lostPorts(): readonly string[] {
    return [...this.#addresses].flatMap(([role, address]) => {
      const error = this.#reopenErrors.get(role);
      if (error === undefined || this.#status.addresses[role] || isPortKey(role)) return [];
      const server = role === "router" ? "router" : "DNS server";
      return `Its ${server} cannot reopen ${addressText(address)}: ${whyClosed(error)}.`;
    });
  }

  /** Returns the port. Without an address, it closes what an earlier agent process has opened. */
  async listen(role: Role, address: Address | undefined): Promise<Result<number, string>> {
    const reply = await this.#inTurn(() => this.#call({ type: "LISTEN", role, address }));
    if (!reply.ok) return reply;
    const bound = reply.value.addresses[role];
    const outerError = await this.#outerPorts?.update(role, bound);
    if (outerError !== undefined) {
      await this.listen(role, undefined);
      return err(outerError);
    }
    if (bound) this.#addresses.set(role, bound);
    else this.#addresses.delete(role);
    return ok(bound?.port ?? 0);
  }

  async configure(settings: Settings): Promise<void> {
    this.#settings = { ...this.#settings, ...settings };
    await this.#inTurn(() => this.#call({ type: "UPDATE", settings }));
  }

  /** The previous values, if the gateway is too busy. */
  async metrics(): Promise<Status["metrics"]> {
    await Promise.race([this.configure({}), sleep(METRICS_WAIT_MS)]);
    return this.#status.metrics;
  }

  async takeTraffic(): Promise<NonNullable<Status["traffic"]>> {
    const request = { type: "UPDATE", settings: {}, takesTraffic: true } as const;
    const reply = await this.#inTurn(() => this.#call(request));
    return (reply.ok && reply.value.traffic) || {};
  }

  /** Replaces a process that has ended or hangs, and repeats what has failed. */
  async repair(): Promise<void> {
    await this.#inTurn(async () => {
      await this.#reopen();
      return await this.#call({ type: "UPDATE", settings: {} });
    });
  }

  async leave({ endsTasks }: { readonly endsTasks: boolean }): Promise<void> {
    this.#isLeaving = true;
    // A handover in progress finishes first.
    if (endsTasks) await this.#turns.run(() => stopGateway(this.#folder, "SIGTERM"));
    await this.#local?.close();
  }

  /** Repeats `act` with the next gateway, if this one ends before it replies. */
  #inTurn(act: () => Promise<Reply | undefined>): Promise<Reply> {
    return this.#turns.run(async () => {
      for (let tries = 0; tries < 3 && !this.#isLeaving; tries++) {
        if (this.#peer === undefined) await this.#connect();
        const reply = await act();
        if (reply === undefined) continue;
        await this.#handOverIfDue();
        return reply;
      }
      return err("lost the connection to the gateway process");
    });
  }

  async #call(request: Request): Promise<Reply | undefined> {
    const { call, process: remote } = this.#peer ?? {};
    // Counts ticks, because the agent itself may have been suspended.
    let seconds = 0;
    const timer = setInterval(() => ++seconds >= HUNG_SECONDS && remote?.socket.destroy(), 1_000);
    const reply = await call?.(request);
    clearInterval(timer);
    if (reply?.ok) this.#status = reply.value;
    if (reply !== undefined) return reply;
    this.#peer = undefined;
    const hasSuccessor = (runningGateway(this.#folder) ?? remote)?.pid !== remote?.pid;
    if (remote === undefined || hasSuccessor) return undefined;
    const what = seconds >= HUNG_SECONDS ? `did not respond for ${seconds} s` : "exited";
    this.#options.log(
      `the gateway process ${what}, and its connections were closed; restarting it`,
    );
    await stopGateway(this.#folder, "SIGKILL");
    return undefined;
  }

  async #connect(): Promise<void> {
    const { mark } = this;
    const record = runningGateway(this.#folder);
    if (record?.version === VERSION) {
      this.#peer = this.#dial(record);
      this.#options.endpoints.follow();
    } else {
      await stopGateway(this.#folder, "SIGTERM");
      this.#local = new Servers();
      this.#local.agent = this.#serve;
      this.#peer = { call: this.#local.serve };
    }
    this.#services = undefined;
    await this.#call({ type: "UPDATE", settings: this.#settings });
    // A running gateway's services are at least as new as the stored ones.
    const { endpoints } = this.#options;
    if (!this.#status.hasCopy || (!endpoints.isRestored && endpoints.list()))
      await this.#sendServices();
    // Before listening, so that no connection depends on the agent.
    await this.#handOverIfDue();
    await this.#reopen();
    if (mark !== this.mark) this.onRestart?.();
  }

  #dial(record: GatewayRecord): Peer {
    // The folder's path may be too long for a socket's address. Without it, connecting fails.
    const folder = ignoreErrors(() => openSync(this.#folder, "r"));
    const socket = connect(`/proc/self/fd/${folder}/${record.pid}.sock`);
    socket.once("close", () => {
      if (folder !== undefined) closeSync(folder);
      void this.repair();
    });
    return { call: callsOver(socket, this.#serve), process: { ...record, socket } };
  }

  readonly #serve: Call<AgentRequest, Found> = async (request) =>
    request.type === "FIND"
      ? await this.find?.(request.label)
      : void this.#options.log(request.line);

  async #reopen(): Promise<void> {
    for (const [role, address] of this.#addresses) {
      if (this.#status.addresses[role]) continue;
      const reply = await this.#call({ type: "LISTEN", role, address });
      if (reply?.ok !== false) this.#reopenErrors.delete(role);
      else if (reply.error !== this.#reopenErrors.get(role)) {
        this.#reopenErrors.set(role, reply.error);
        this.#options.log(`the gateway cannot reopen ${addressText(address)}: ${reply.error}`);
      }
    }
  }

  #sendServices(): Promise<Reply | undefined> {
    const { endpoints } = this.#options;
    const [before, listed] = [this.#services, endpoints.list()];
    this.#services = listed && new Map(listed.map((each) => [each.id, each]));
    const services = { change: changeBetween(before, this.#services), isWhole: !before };
    return this.#call({ type: "UPDATE", settings: { isCurrent: !endpoints.isRestored }, services });
  }

  async #handOverIfDue(): Promise<void> {
    if (!this.#services?.size || isOnTrial() || performance.now() < this.#retryMs) return;
    const program = RIMROCK_GATEWAY;
    this.#digest ??= createHash("sha256").update(process.version).update(program).digest("hex");
    if (this.#peer === undefined || this.#peer.process?.digest === this.#digest) return;
    const file = join(this.#folder, "rimrock-gateway.mjs");
    const written = tryFile("write", file, () => {
      // Not its parents: the work directory may have been deleted.
      if (!existsSync(this.#folder)) mkdirSync(this.#folder, 0o700);
      writeFileSync(file, program);
    });
    const argv = [process.execPath, ...NODE_FLAGS, file, this.#folder, this.#digest] as const;
    const reply = written.ok
      ? await this.#call({ type: "HAND_OVER", argv })
      : err(`cannot write ${file}: ${written.error.errno}`);
    // Also keeps a process that crashes at once from being started in a loop.
    this.#retryMs = performance.now() + RETRY_MS;
    if (reply?.ok === false) {
      const meanwhile = this.#peer?.process ? "the previous one" : "the agent itself";
      return this.#options.log(
        `cannot start the gateway process (${reply.error}); ${meanwhile} serves URLs and DNS until the next try in ${RETRY_MS / 1_000} s`,
      );
    }
    await this.#connect();
    if (this.#peer?.process?.digest !== this.#digest) return;
    this.#retryMs = 0;
    this.#options.log(`the gateway process ${this.#peer.process.pid} now serves URLs and DNS`);
  }
}
