/**
 * The host of a built-in framework's core, independent of any platform.
 *
 * 1. The object around it holds back the results of its methods until their writes are durable.
 * 2. The host sends the master nothing but the request for an exchange. It repeats that, by the
 *    alarm if need be, for as long as it has something to hand over.
 * 3. A step that throws is undone, and counts like a restart: the state is loaded again.
 * 4. Export and import work on a store that does not load.
 */

import type { BuiltInName } from "../../api/built-ins.ts";
import type {
  Collected,
  Delivered,
  EarlyCall,
  EndpointNews,
  EndpointRead,
  FrameworkRequest,
  FrameworkRpc,
  MasterAccess,
} from "../../ports/built-in.ts";
import { traceFields } from "../../protocol/trace.ts";
import { streamHeaders } from "../../runtime/event-reader.ts";
import { readRequestBody } from "../../runtime/request-body.ts";
import { COUNTED_IN_HEADER, Reservation } from "../../runtime/reservation.ts";
import type { Served } from "../../runtime/runtime.ts";
import { type ObjectPorts, stackOf } from "../../runtime/runtime.ts";
import { Operator } from "../../sdk/operator.ts";
import { inProcessTransport } from "../../sdk/transport.ts";
import { least } from "../../std/least.ts";
import type { LogFields } from "../../std/log-line.ts";
import type { BuiltIn, Visit } from "../built-in.ts";
import type { Caller, Kinds } from "../core/contract.ts";
import { EndpointFeed, type FeedPorts } from "./endpoint-feed.ts";
import { exportStore } from "./export.ts";
import { hasStaged, importStaged, rehearseImport, stageLine } from "./import.ts";
import { Life, type LifePorts } from "./life.ts";
import { Store } from "./store.ts";
import { Streams } from "./streams.ts";
import type { Texts } from "./texts.ts";
import { WakeUp } from "./wake-up.ts";

/** After a request for an exchange that has not come, and after a step that threw. */
const RETRY_MS = 3_000;
const LINE_FEED = 10;

/** For the log: what the framework was doing when it threw, and the consequence. */
const FAULTS = {
  exchange: "processing offers and task updates; the master will retry",
  endpoints: "sending service endpoints to agents, which keep their old ones; the relay will retry",
  checkImport: "checking a backup before its import; the backup is rejected, and nothing changes",
  renew: "disconnecting from the master after an import or restore; it reloads its saved state",
  load: "loading its saved state before an import; the import will replace that state",
  endStream: "cleaning up after a closed event stream; running tasks are not affected",
  timer: `handling a scheduled time or deadline; it retries in ${RETRY_MS / 1_000} s`,
};

export interface FrameworkPorts<K extends Kinds = Kinds>
  extends ObjectPorts,
    LifePorts<K>,
    FeedPorts {
  readonly name: BuiltInName;
  readonly texts: Texts;
  readonly master: MasterAccess;
  requestExchange(early: EarlyCall | undefined): Promise<void>;
}

type Visited = Extract<FrameworkRequest, { readonly type: "VISIT" }>;

export class FrameworkHost<K extends Kinds = Kinds> implements Served<Omit<FrameworkRpc, "wipe">> {
  readonly #builtIn: BuiltIn<K>;
  readonly #ports: FrameworkPorts<K>;
  readonly #store: Store;
  readonly #streams: Streams<K["notice"]>;
  readonly #wakeUp: WakeUp;
  #life: Life<K> | undefined;
  /** Belongs to `#life`. */
  #feed: EndpointFeed<K["state"]> | undefined;
  /** Set while an exchange is expected. */
  #requestAgainMs: number | undefined;

  constructor(builtIn: BuiltIn<K>, ports: FrameworkPorts<K>) {
    this.#builtIn = builtIn;
    this.#ports = ports;
    this.#store = new Store(ports.texts);
    this.#wakeUp = new WakeUp(ports, () => this.#wake());
    this.#streams = new Streams({ runtime: ports.runtime, readmit: ports.master.readmit });
  }

  /** Must finish before any other method is called. */
  start(): Promise<void> {
    return this.#wakeUp.load();
  }

  exchange(delivered: Delivered): Collected {
    // The master calls again by itself if the answer leaves something to hand over.
    this.#requestAgainMs = this.#ports.runtime.nowMs() + RETRY_MS;
    return (
      this.#logged("exchange", () => this.#use((life) => life.exchange(delivered))) ?? {
        type: "FAILED",
      }
    );
  }

  readEndpoints(read: EndpointRead): EndpointNews | undefined {
    return this.#logged("endpoints", () => this.#use(() => this.#feed?.read(read)));
  }

  async fetch(request: Request): Promise<Response> {
    const { runtime } = this.#ports;
    const countedIn = request.headers.get(COUNTED_IN_HEADER) ?? runtime.memory.isolate;
    if (countedIn === runtime.memory.isolate)
      return this.#respond(new Uint8Array(await request.arrayBuffer()));
    const reservation = new Reservation(runtime);
    try {
      // The edge has checked the length.
      const read = await readRequestBody(request, Number.POSITIVE_INFINITY, reservation);
      if (read.ok) return await this.#respond(read.value);
      const { status, headers, body: message } = read.error;
      return Response.json(
        { message },
        { status, headers: { ...headers, "Content-Type": "application/json" } },
      );
    } finally {
      reservation.release();
    }
  }

  #respond(bytes: Uint8Array): Response | Promise<Response> {
    const end = bytes.indexOf(LINE_FEED);
    // Only the edge's port sends requests here, so the first line needs no validation.
    const asked: FrameworkRequest = JSON.parse(new TextDecoder().decode(bytes.subarray(0, end)));
    if (asked.type === "VISIT") return this.#serve(asked, bytes.subarray(end + 1));
    return new Response(
      exportStore(this.#store, { builtIn: this.#ports.name, hasSecrets: asked.hasSecrets }),
    );
  }

  /** Never throws: the platform would retry the alarm, and give up after six attempts. */
  alarm(): void {
    this.#wakeUp.alarmFired();
  }

  stage(line?: Parameters<FrameworkRpc["stage"]>[0]): void {
    stageLine(this.#ports.texts, line);
  }

  checkStaged(): boolean {
    const rehearse = () => {
      if (this.#takesImport()) rehearseImport(this.#ports.texts, () => this.#loadImported());
      return true;
    };
    return this.#logged("checkImport", rehearse) ?? false;
  }

  renewed(cause: "IMPORT" | "RESTORE"): void {
    if (cause === "IMPORT" && this.#takesImport()) {
      this.#dropLife();
      this.#store.watchers.clear();
      importStaged(this.#ports.texts, () => this.#loadImported());
    } else this.stage();
    this.#logged("renew", () => this.#use((life) => life.unsubscribe()));
  }

  /** With older rows, a framework in use would take its running tasks and volumes for strays. */
  #takesImport(): boolean {
    if (!hasStaged(this.#ports.texts)) return false;
    const roles = this.#logged("load", () => this.#builtIn.core.demand(this.#loaded().state).roles);
    return roles === undefined || roles.length === 0;
  }

  #loadImported(): void {
    const { texts, runtime } = this.#ports;
    new Life(this.#builtIn, new Store(texts), { runtime }, { isImported: true }).unsubscribe();
  }

  async #serve(visited: Visited, bytes: Uint8Array): Promise<Response> {
    const { clusterUrl, path, method, headers, caller } = visited;
    try {
      // Loading opens a transaction, which the command would join, and its early call wait for.
      if (method === "POST" && this.#builtIn.expectedRole) this.#loaded();
      const body = bytes.length > 0 ? bytes : null;
      const request = new Request(new URL(clusterUrl).origin + path, { method, headers, body });
      return await this.#builtIn.serve(request, this.#visit(visited));
    } catch (error) {
      this.#logFault(
        "handling an API request; the client gets HTTP 500",
        error,
        traceFields(caller),
      );
      const message = "Internal error. The master's log has the details. Please report this bug.";
      return Response.json({ message }, { status: 500 });
    }
  }

  #visit({ caller, clusterUrl, method }: Visited): Visit<K> {
    const { runtime, master } = this.#ports;
    const transport = inProcessTransport((request) => master.request(request, caller));
    return {
      caller,
      source: caller.source ?? "",
      clusterUrl,
      operator: new Operator({ master: clusterUrl, transport }),
      frameworkId: () => this.#loaded().frameworkId,
      nowMs: () => runtime.nowMs(),
      giveWay: () => new Promise((resolve) => runtime.after(0, resolve)),
      state: () => this.#loaded().state,
      command: (command) => this.#use((life) => this.#command(life, caller, command)),
      stream: (first, textOf, onEnd = () => {}) =>
        method === "HEAD"
          ? new Response(null, { headers: streamHeaders("text/event-stream") })
          : this.#streams.open(first, {
              caller,
              textOf,
              onEnd: () => this.#logged("endStream", onEnd),
            }),
    };
  }

  #command(life: Life<K>, caller: Caller, command: K["command"]): K["reply"] {
    // The platform holds back a call only for the writes before it.
    const isIdle = this.#requestAgainMs === undefined;
    const role = isIdle ? this.#builtIn.expectedRole?.(life.state, caller, command) : undefined;
    const early = role === undefined ? undefined : life.earlyCallFor(role);
    if (early !== undefined) this.#requestExchange(early);
    return life.apply({ type: "COMMAND", caller, command });
  }

  #requestExchange(early: EarlyCall | undefined): void {
    const { name, runtime, requestExchange } = this.#ports;
    this.#requestAgainMs = runtime.nowMs() + RETRY_MS;
    requestExchange(early).catch((error: unknown) =>
      runtime.log(
        `the built-in ${name} scheduler could not reach the master, and retries in ${RETRY_MS / 1_000} s: ${String(error)}`,
      ),
    );
  }

  #wake(): void {
    this.#logged("timer", () =>
      this.#use((life) => {
        const dueMs = life.nextDueMs();
        if (dueMs !== undefined && dueMs <= this.#ports.runtime.nowMs())
          life.apply({ type: "TIMER_DUE" });
      }),
    );
  }

  #loaded(): Life<K> {
    return this.#life ?? this.#use((life) => life);
  }

  #use<T>(change: (life: Life<K>) => T): T {
    try {
      this.#life ??= new Life(this.#builtIn, this.#store, this.#ports);
      const { endpoints } = this.#builtIn;
      this.#feed ??= endpoints && new EndpointFeed(endpoints, this.#life, this.#store, this.#ports);
      const result = change(this.#life);
      this.#proceed(this.#life);
      return result;
    } catch (error) {
      this.#dropLife();
      const { texts, runtime } = this.#ports;
      if (texts.spaces().length > 0) this.#wakeUp.set(runtime.nowMs() + RETRY_MS);
      throw error;
    }
  }

  #proceed(life: Life<K>): void {
    const { name, runtime, texts, abort } = this.#ports;
    this.#streams
      .publish(life.notices.splice(0), () => texts.sync())
      .catch((error: unknown) =>
        abort(
          `the built-in ${name} scheduler could not save a change to disk, and is restarting: ${String(error)}`,
        ),
      );
    if (!life.needsExchange) this.#requestAgainMs = undefined;
    else if ((this.#requestAgainMs ?? 0) <= runtime.nowMs())
      this.#requestExchange(life.earlyCall());
    this.#feed?.proceed();
    this.#wakeUp.set(least([life.nextDueMs(), this.#requestAgainMs, this.#feed?.dueMs]));
  }

  #dropLife(): void {
    this.#life = undefined;
    this.#feed = undefined;
    this.#streams.closeAll();
  }

  /** Undefined if the work throws. */
  #logged<T>(what: keyof typeof FAULTS, work: () => T): T | undefined {
    try {
      return work();
    } catch (error) {
      this.#logFault(FAULTS[what], error);
      return undefined;
    }
  }

  #logFault(doing: string, error: unknown, fields?: LogFields): void {
    const { runtime, name } = this.#ports;
    runtime.logError(
      `internal error in the built-in ${name} scheduler while ${doing}: ${stackOf(error)}`,
      fields,
    );
  }
}
