/**
 * The rules of a Durable Object, in memory and on virtual time.
 *
 * 1. A call or the alarm starts an instance when there is none, and waits for its start.
 * 2. A result leaves only when the instance's earlier writes are durable (the output gate).
 * 3. When an instance ends, its timers stop and its open calls and streams break.
 * 4. A replaced instance gets no new calls, and runs on until it writes.
 * 5. An instance may sleep while it has no timer and no open call, in or out. Else it is billed.
 */
import { LifeOver } from "../../../worker/durable/long-reads.ts";
import type { Counts } from "../../../worker/ports/meter.ts";
import { MemoryBudget } from "../../../worker/runtime/memory.ts";
import type { ObjectPorts, Runtime } from "../../../worker/runtime/runtime.ts";
import type { Clock, Timer } from "./clock.ts";

interface Host {
  start(): Promise<void>;
  alarm(): void;
  fetch(request: Request): Promise<Response>;
}

export class Instance {
  status: "CURRENT" | "REPLACED" | "ENDED" = "CURRENT";
  readonly onEnd = new Set<(error: Error) => void>();
  /** Runs when it loses its place other than by sleep. */
  onReset: (() => void) | undefined;
  /** Its timers and open calls. */
  readonly holds = new Set<object>();
  /** Runs before the holds change. */
  onHold = (): void => {};

  /** Keeps the instance awake until the result is called. */
  hold(): () => void {
    const release = (): void => {
      this.onHold();
      this.holds.delete(release);
    };
    this.onHold();
    this.holds.add(release);
    return release;
  }

  end(reason: string): void {
    if (this.status === "CURRENT") this.onReset?.();
    this.status = "ENDED";
    const error = new Error(reason);
    for (const listener of this.onEnd) listener(error);
    this.onEnd.clear();
  }

  /** Runs `write` unless the instance has lost its storage. */
  async write(write: () => void): Promise<void> {
    if (this.status === "CURRENT") write();
    else this.end("a replaced object wrote");
  }

  /** An outgoing call. An instance that has ended sends nothing and receives nothing. */
  send<T>(call: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.status === "ENDED") return;
      const result = call();
      const release = this.hold();
      const settle = (): void => {
        release();
        if (this.status !== "ENDED") result.then(resolve, reject);
      };
      result.then(settle, settle);
    });
  }
}

interface Created<H> {
  readonly host: H;
  /** Resolves when the writes so far are durable. Absent: they are durable at once. */
  readonly sync?: () => Promise<void>;
}

export interface ObjectOptions<H> {
  readonly clock: Clock;
  readonly runtime: Pick<Runtime, "uuid" | "seed" | "log" | "logError">;
  readonly create: (ports: ObjectPorts, instance: Instance) => Created<H>;
  /** Sees the arguments and the result of each RPC. */
  readonly onRpc?: (value: unknown) => void;
}

type Running<H> = Created<H> & { readonly instance: Instance; readonly started: Promise<void> };

export class MemoryObject<H extends Host> {
  /** What the platform bills. An alarm that runs is a request. */
  readonly billed = { requests: 0, alarmsSet: 0 };
  /** Until then, calls and alarms fail. */
  downUntilMs = 0;
  starts = 0;
  #awakeMs = 0;
  #lastHoldMs = 0;
  readonly #options: ObjectOptions<H>;
  #running: Running<H> | undefined;
  #alarm: { readonly atMs: number; readonly timer: Timer } | undefined;

  constructor(options: ObjectOptions<H>) {
    this.#options = options;
  }

  /** Like the platform's stub, it forwards any method; hence the casts. */
  stub<Stub>(): Stub {
    const { onRpc } = this.#options;
    const rpc = async (method: string, args: unknown[]): Promise<unknown> => {
      onRpc?.(args);
      const result = await this.call((host) =>
        method === "counts"
          ? this.#counts()
          : Reflect.apply(Reflect.get(host, method) as () => unknown, host, args),
      );
      onRpc?.(result);
      return result;
    };
    const fetch = (url: string, init: RequestInit): Promise<Response> =>
      this.call(async (host, instance) =>
        breakable(await host.fetch(new Request(url, { ...init, duplex: "half" })), instance),
      );
    const get = (_: object, method: string) =>
      method === "fetch" ? fetch : (...args: unknown[]) => rpc(method, args);
    return new Proxy({}, { get }) as Stub;
  }

  /** Rejects if the instance ends first. An exception of the host is a bug, and fails the run. */
  call<T>(use: (host: H, instance: Instance) => T | Promise<T>): Promise<T> {
    if (this.#options.clock.nowMs < this.downUntilMs)
      return Promise.reject(new Error("the object is down"));
    this.billed.requests++;
    const { host, instance, started, sync } = this.#wake();
    return new Promise((resolve, reject) => {
      instance.onEnd.add(reject);
      const release = instance.hold();
      const serve = async (): Promise<void> => {
        const result = await use(host, instance);
        await sync?.();
        instance.onEnd.delete(reject);
        release();
        resolve(result);
      };
      started.then(serve).catch((thrown: unknown) => {
        // A master whose write has failed breaks off its long reads on purpose.
        const isMeant = String(thrown).includes(new LifeOver().message);
        if (instance.status !== "ENDED" && !isMeant) this.#options.clock.fail(thrown);
        reject(thrown);
      });
    });
  }

  /** Also resets an object that sleeps. */
  evict(): void {
    this.#running?.instance.onReset?.();
    this.#running?.instance.end("the object was evicted");
  }

  replace(): void {
    const instance = this.#running?.instance;
    if (instance?.status !== "CURRENT") return;
    instance.status = "REPLACED";
    instance.onReset?.();
  }

  /** Hibernates if it has been free to for `idleMs`. Returns whether it is out of memory now. */
  sleep(idleMs = 0): boolean {
    const instance = this.#running?.instance;
    if (instance?.status !== "CURRENT") return true;
    if (instance.holds.size > 0 || this.#options.clock.nowMs < this.#lastHoldMs + idleMs)
      return false;
    instance.status = "ENDED";
    instance.end("the object sleeps");
    return true;
  }

  /** How long it could not sleep, which the platform bills. */
  get awakeMs(): number {
    const instance = this.#running?.instance;
    const isHeld = instance?.status === "CURRENT" && instance.holds.size > 0;
    return this.#awakeMs + (isHeld ? this.#options.clock.nowMs - this.#lastHoldMs : 0);
  }

  /** In production, the object's meter serves this. */
  #counts(): Counts {
    const { requests: object_requests, alarmsSet: rows_written } = this.billed;
    const usage = { object_requests, rows_written, awake_seconds: this.awakeMs / 1_000 };
    return { sinceMs: 0, causes: [["other", { ...usage, worker_requests: 0 }]] };
  }

  #wake(): Running<H> {
    if (this.#running?.instance.status === "CURRENT") return this.#running;
    const instance = new Instance();
    this.starts++;
    instance.onHold = () => {
      this.#awakeMs = this.awakeMs;
      this.#lastHoldMs = this.#options.clock.nowMs;
    };
    const created = this.#options.create(this.#portsOf(instance), instance);
    this.#running = { ...created, instance, started: created.host.start() };
    return this.#running;
  }

  #portsOf(instance: Instance): ObjectPorts {
    const { clock, runtime } = this.#options;
    const after: Runtime["after"] = (delayMs, run) => {
      const release = instance.hold();
      const timer = clock.after(delayMs, () => {
        release();
        if (instance.status !== "ENDED") run();
      });
      return () => {
        release();
        timer.cancelled = true;
      };
    };
    const nowMs = (): number => clock.nowMs;
    return {
      runtime: { ...runtime, nowMs, monotonicMs: nowMs, after, memory: new MemoryBudget() },
      alarm: {
        getAlarm: async () => this.#alarm?.atMs ?? null,
        setAlarm: (atMs) => instance.write(() => this.#setAlarm(atMs)),
        deleteAlarm: () => instance.write(() => this.#setAlarm(undefined)),
      },
      abort: (reason) => instance.end(reason),
    };
  }

  #setAlarm(atMs: number | undefined): void {
    const { clock } = this.#options;
    this.billed.alarmsSet++;
    if (this.#alarm !== undefined) this.#alarm.timer.cancelled = true;
    this.#alarm = undefined;
    if (atMs === undefined) return;
    const timer = clock.at(atMs, () => {
      this.#alarm = undefined;
      // The platform retries an alarm whose handler was interrupted.
      this.call((host) => host.alarm()).catch(() => {
        const retryMs = Math.max(clock.nowMs + 2_000, this.downUntilMs);
        if (this.#alarm === undefined) this.#setAlarm(retryMs);
      });
    });
    this.#alarm = { atMs, timer };
  }
}

/** The same response, with a body that breaks when the instance ends. */
function breakable(response: Response, instance: Instance): Response {
  const reader = response.body?.getReader();
  if (reader === undefined) return response;
  const body = new ReadableStream<Uint8Array>(
    {
      start: (controller) => {
        instance.onEnd.add((error) => controller.error(error));
      },
      pull: async (controller) => {
        const { done, value } = await reader.read();
        if (done) controller.close();
        else controller.enqueue(value);
      },
      cancel: () => reader.cancel(),
    },
    { highWaterMark: 0 },
  );
  return new Response(body, response);
}
