/** A correct framework that runs each of its jobs to success, for the tests of faults. */
import type { TestCluster } from "../../agent/testing/index.ts";
import {
  isTerminal,
  longLived,
  Scheduler,
  SchedulerError,
  type SchedulerEvent,
  type SchedulerOptions,
  takeResources,
} from "../../worker/sdk/index.ts";

export interface SmallFrameworkOptions extends Pick<SchedulerOptions, "acknowledge"> {
  readonly jobs?: readonly string[];
  /** A bug: the task may still be running. */
  readonly replacesUnreachable?: boolean;
  /** A bug: it lets the error of a failed launch end its loop. */
  readonly throwsOnLaunch?: boolean;
  /** Part of each task's ID. */
  readonly suffix?: string;
}

export class SmallFramework {
  readonly scheduler: Scheduler;
  readonly events: SchedulerEvent[] = [];
  readonly finished = new Set<string>();
  readonly launchErrors: SchedulerError[] = [];
  readonly #options: SmallFrameworkOptions;
  readonly #waiting: string[];
  /** The job of each task. */
  readonly #running = new Map<string, string>();
  readonly #attempts = new Map<string, number>();

  constructor(cluster: TestCluster, options: SmallFrameworkOptions = {}) {
    const { jobs = ["a"], acknowledge = "AUTOMATIC" } = options;
    const framework = longLived({ name: "small", user: "", checkpoint: true });
    this.scheduler = new Scheduler({ ...cluster.connection, framework, acknowledge });
    this.#options = options;
    this.#waiting = [...jobs];
    cluster.background((signal) => this.#run(signal));
  }

  /** As "a-1 TASK_RUNNING". */
  get updates(): string[] {
    return this.events.flatMap((it) =>
      it.type === "UPDATE" ? [`${it.status.task_id.value} ${it.status.state}`] : [],
    );
  }

  count(type: SchedulerEvent["type"]): number {
    return this.events.filter((event) => event.type === type).length;
  }

  async #run(signal: AbortSignal): Promise<void> {
    for await (const event of this.scheduler.subscribe({ signal })) {
      this.events.push(event);
      if (event.type === "OFFERS") await this.#onOffers(event);
      if (event.type === "UPDATE") await this.#onUpdate(event);
    }
  }

  async #onOffers({ offers }: SchedulerEvent<"OFFERS">): Promise<void> {
    for (const offer of offers) {
      const share = takeResources(offer.resources ?? [], { cpus: 1, mem: 32 });
      const job = share.ok ? this.#waiting.shift() : undefined;
      if (job === undefined || !share.ok) {
        await this.scheduler.decline({ offer_ids: [offer.id] });
        continue;
      }
      const attempt = (this.#attempts.get(job) ?? 0) + 1;
      const id = `${job}-${attempt}${this.#options.suffix ?? ""}`;
      this.#attempts.set(job, attempt);
      this.#running.set(id, job);
      const task = { name: job, task_id: { value: id }, resources: share.taken };
      await this.scheduler.launch(offer, [{ ...task, command: { value: job } }]).catch((error) => {
        if (this.#options.throwsOnLaunch || !SchedulerError.is(error) || !error.retryable)
          throw error;
        this.launchErrors.push(error);
      });
    }
    if (this.#waiting.length === 0) await this.scheduler.suppress();
  }

  async #onUpdate({ status }: SchedulerEvent<"UPDATE">): Promise<void> {
    const { task_id, state } = status;
    if (this.#options.acknowledge === "EXPLICIT") await this.scheduler.acknowledge(status);
    const job = this.#running.get(task_id.value);
    const givesUp = state === "TASK_UNREACHABLE" && this.#options.replacesUnreachable;
    if (job === undefined || !(isTerminal(state) || state === "TASK_UNKNOWN" || givesUp)) return;
    this.#running.delete(task_id.value);
    if (state === "TASK_FINISHED") return void this.finished.add(job);
    this.#waiting.push(job);
    await this.scheduler.revive();
  }
}
