/** A cluster on virtual time whose tasks take as many seconds as their command says. */
import type { ShortRun } from "../../../worker/protocol/short-form.ts";
import { type ScriptedCluster, startCluster } from "../../frameworks/support/cluster.ts";
import type { TestTask } from "../../frameworks/support/task.ts";
import { gpusOfAgent, hasPolicyOptions, POLICY_WITH_OPTIONS } from "../sharing-features.ts";

/** Ids and past use depend on the time, so a run can be repeated only from a fixed start. */
const START_MS = Date.UTC(2026, 0, 1);

export interface Started {
  readonly task: TestTask;
  readonly cpus: number;
  readonly startMs: number;
  endMs?: number;
}

export class VirtualCluster {
  readonly started: Started[] = [];
  readonly cluster: ScriptedCluster;

  static async start(agents: number, cpus: number): Promise<VirtualCluster> {
    const resources = `cpus:${cpus};mem:65536;disk:100000;ports:[31000-32000]`;
    const specs = Array.from({ length: agents }, (_, index) => ({
      resources: gpusOfAgent(index) > 0 ? `${resources};gpus:${gpusOfAgent(index)}` : resources,
    }));
    const site = new VirtualCluster(await startCluster({ agents: specs, nowMs: START_MS }));
    if (hasPolicyOptions) await site.send("PUT", "/policy", POLICY_WITH_OPTIONS);
    return site;
  }

  constructor(cluster: ScriptedCluster) {
    this.cluster = cluster;
    const { clock } = cluster.site;
    const run = cluster.onLaunch;
    const records = new Map<TestTask, Started>();
    const end = (task: TestTask, state: "TASK_FINISHED" | "TASK_KILLED") => {
      if (task.isLive) Object.assign(records.get(task) ?? {}, { endMs: clock.nowMs });
      task.end(state);
    };
    cluster.onLaunch = (task) => {
      run(task);
      const cpus = task.info.resources?.find(({ name }) => name === "cpus")?.scalar?.value ?? 0;
      const record = { task, cpus, startMs: clock.nowMs };
      records.set(task, record);
      this.started.push(record);
      const seconds = /^sleep ([\d.]+)/.exec(task.info.command?.value ?? "")?.[1];
      if (seconds) clock.after(Number(seconds) * 1_000, () => end(task, "TASK_FINISHED"));
    };
    cluster.onKill = (task) => end(task, "TASK_KILLED");
  }

  async send(method: string, path: string, body?: unknown) {
    // A request is signed on another thread, so it would race with the actions that are due.
    await this.cluster.settle();
    const { status, text, json } = await this.cluster.request(method, path, body);
    if (status >= 300) throw new Error(`${method} ${path} gets ${status}: ${text}`);
    return json;
  }

  submit(run: ShortRun) {
    return this.send("POST", "/runs", run);
  }

  named(prefix: string): Started[] {
    return this.started.filter(({ task }) => task.id.startsWith(prefix));
  }

  /** Lets time pass until no task has run for ten minutes. */
  async drain(): Promise<void> {
    const isRecent = ({ endMs = Infinity }) => endMs > this.cluster.nowMs() - 600_000;
    do await this.cluster.advance(600_000);
    while (this.started.some(isRecent));
  }

  /** Lets whole seconds pass until `isDone`. */
  async until(isDone: () => boolean, what: string, mostSeconds = 3_600): Promise<void> {
    for (let seconds = 0; !isDone(); seconds++) {
      if (seconds === mostSeconds) throw new Error(`not in ${mostSeconds} s: ${what}`);
      await this.cluster.advance(1_000);
    }
  }
}
