/** A scheduler on a `TestCluster`, whose calls and events are collected until the test's end. */
import { onTestFinished } from "vitest";
import { TestCluster } from "../../agent/testing/index.ts";
import { BATCH_TYPE } from "../../worker/protocol/call-batch.ts";
import { ANSWER_BYTES } from "../../worker/protocol/limits.ts";
import type * as wire from "../../worker/protocol/v1/scheduler.ts";
import { decodeJson } from "../../worker/protocol/wire/json.ts";
import { RecordDecoder } from "../../worker/protocol/wire/record-io.ts";
import {
  type NewTask,
  type ReceivedEvent,
  type ReceivedOffer,
  Scheduler,
  type SchedulerEventType,
  type SchedulerOptions,
  type Transport,
  takeResources,
} from "../../worker/sdk/index.ts";

export const FRAMEWORK = { user: "", name: "test", failover_timeout: 3_600 };
export const TASK = { name: "t", task_id: { value: "t1" }, command: { value: "true" } };

export function newCluster(options: ConstructorParameters<typeof TestCluster>[0] = {}) {
  const cluster = new TestCluster({ agents: { a1: "cpus:4;mem:1024" }, seed: 1, ...options });
  onTestFinished(() => cluster.close());
  return cluster;
}

/** Stands between a scheduler and the master. It records the calls, and can respond by itself. */
export class RecordingProxy implements Transport {
  readonly calls: wire.Call[] = [];
  /** Set: nothing is reachable. */
  away = false;
  readonly #master: Transport;
  readonly #responses: { readonly type: wire.CallType; readonly response: Response }[] = [];

  constructor(master: Transport) {
    this.#master = master;
  }

  callsOf(type: wire.CallType): readonly wire.Call[] {
    return this.calls.filter((call) => call.type === type);
  }

  /** Responds to the next call of that type in place of the master. */
  refuse(type: wire.CallType, status: number, body = ""): void {
    this.#responses.push({ type, response: new Response(body, { status }) });
  }

  async send(request: Request, signal: AbortSignal): Promise<Response> {
    if (this.away) throw new TypeError("fetch failed", { cause: new Error("ECONNREFUSED") });
    if (!request.url.endsWith("/api/v1/scheduler")) return this.#master.send(request, signal);
    const { url, method, headers } = request;
    const body = new Uint8Array(await request.arrayBuffer());
    const isBatch = headers.get("Content-Type") === BATCH_TYPE;
    for (const record of isBatch ? new RecordDecoder(ANSWER_BYTES).push(body).records : [body]) {
      const call = decodeJson("mesos.v1.scheduler.Call", new TextDecoder().decode(record));
      if (!call.ok) throw new Error(JSON.stringify(call.error));
      this.calls.push(call.value);
    }
    const at = this.#responses.findIndex(({ type }) => type === this.calls.at(-1)?.type);
    const [own] = at < 0 ? [] : this.#responses.splice(at, 1);
    return own?.response ?? this.#master.send(new Request(url, { method, headers, body }), signal);
  }
}

/** Runs the scheduler's event loop. `failed` resolves at its end, with the error if any. */
export function listen(scheduler: Scheduler) {
  const controller = new AbortController();
  onTestFinished(() => controller.abort());
  const events: ReceivedEvent[] = [];
  const run = { onEvent: async (_event: ReceivedEvent): Promise<void> => {} };
  const failed = (async () => {
    for await (const event of scheduler.subscribe({ signal: controller.signal })) {
      events.push(event);
      await run.onEvent(event);
    }
  })().catch((error: unknown) => error);
  const seen = <T extends SchedulerEventType>(type: T) =>
    events.filter((event) => event.type === type) as ReceivedEvent<T>[];
  const states = (id: string) =>
    seen("UPDATE").flatMap(({ taskId, status }) => (taskId === id ? [status.state] : []));
  return { scheduler, events, seen, states, failed, controller, run };
}

export function start(cluster: TestCluster, options: Partial<SchedulerOptions> = {}) {
  const proxy = new RecordingProxy(options.transport ?? cluster.connection.transport);
  const all = { ...cluster.connection, framework: FRAMEWORK, ...options, transport: proxy };
  const loop = listen(new Scheduler(all));
  const used = new Set<string>();
  const unused = () =>
    loop.events
      .slice(loop.events.findLastIndex(({ type }) => type === "SUBSCRIBED"))
      .flatMap((event) => (event.type === "OFFERS" ? event.offers : []))
      .filter(({ offerId }) => !used.has(offerId));

  /** Waits for an offer of the current stream that the test has not had yet. */
  async function nextOffer(): Promise<ReceivedOffer> {
    await cluster.until(() => unused().length > 0);
    const [offer] = unused();
    used.add(offer.offerId);
    return offer;
  }

  async function launch(...tasks: readonly (string | Partial<NewTask>)[]): Promise<void> {
    const offer = await nextOffer();
    const filters = { refuse_seconds: 0 };
    await cluster.wait(loop.scheduler.launch(offer, tasksOn(offer, tasks), { filters }));
  }

  /** Waits until the task has been reported in that state. */
  const reported = (id: string, state: string) =>
    cluster.until(() => loop.states(id).some((each) => each === state));
  return { ...loop, cluster, proxy, nextOffer, launch, reported };
}

/** As `start` on a new cluster, and waits for the subscription. */
export async function subscribed(options: Partial<SchedulerOptions> = {}, cluster = newCluster()) {
  const started = start(cluster, options);
  await cluster.until(() => started.seen("SUBSCRIBED").length > 0);
  return started;
}

/** Small tasks, by ID or by the fields that matter. */
export function tasksOn(offer: ReceivedOffer, tasks: readonly (string | Partial<NewTask>)[]) {
  const share = takeResources(offer.resources ?? [], { cpus: 0.5, mem: 32 });
  if (!share.ok) throw new Error("the offer is too small");
  return tasks.map((task) => ({
    ...TASK,
    resources: share.taken,
    ...(typeof task === "string" ? { task_id: task } : task),
  }));
}

/** Something that waits until it is opened. */
export function gate(): { readonly opened: Promise<void>; open(): void } {
  let open = (): void => {};
  const opened = new Promise<void>((resolve) => {
    open = resolve;
  });
  return { opened, open: () => open() };
}
