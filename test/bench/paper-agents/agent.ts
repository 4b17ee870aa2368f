/** An agent on paper: it speaks the link protocol, and runs nothing. */
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import type * as link from "../../../worker/protocol/link/messages.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { defined } from "../../../worker/std/assert.ts";
import { type LinkClient, Refused } from "./link-client.ts";
import { PaperTasks, type TaskCounts } from "./tasks.ts";

/** An unacknowledged update is repeated with the first poll that ends this long after it. */
const RESEND_MS = 10_000;
const RETRY_FIRST_MS = 50;
const RETRY_LAST_MS = 5_000;

interface Options {
  readonly client: LinkClient;
  readonly info: mesos.AgentInfo;
  readonly taskMs: number;
  readonly counts: TaskCounts;
}

export class PaperAgent {
  readonly #client: LinkClient;
  readonly #info: mesos.AgentInfo;
  readonly #tasks: PaperTasks;
  readonly #sessionId = randomUUID();
  #registration: link.RegisterResponse | undefined;
  /** The total after the latest offer operation. */
  #resources: readonly mesos.Resource[] | undefined;
  #acknowledged = 0n;
  #polls = 0;
  #reports = 0;
  #isReporting = false;
  isStopped = false;

  constructor({ client, info, taskMs, counts }: Options) {
    this.#client = client;
    this.#info = info;
    this.#tasks = new PaperTasks({ taskMs, counts, onFinished: () => void this.#report() });
  }

  /** One attempt; throws if it fails. */
  async register(): Promise<void> {
    this.#registration = await this.#client.post(
      "register",
      "RegisterRequest",
      "RegisterResponse",
      {
        protocol_version: 1,
        session_id: this.#sessionId,
        agent_info: { ...this.#info, id: this.#registration?.agent_id },
        ip: "127.0.0.1",
        version: "1.12.0",
        capabilities: [{ type: "MULTI_ROLE" }],
        runs_several_checks: true,
        last_command: this.#acknowledged,
        resources: this.#resources,
        ...this.#tasks.inventory(),
      },
    );
    this.#tasks.resend(0);
  }

  /** Polls until the agent is stopped, shut down or marked gone. */
  async run(): Promise<void> {
    while (!this.isStopped) {
      const answer = await this.#retried(() =>
        this.#client.post(this.#path("poll"), "PollRequest", "PollResponse", {
          ...this.#sender(),
          poll_number: ++this.#polls,
          acknowledged_command: this.#acknowledged,
        }),
      );
      if (answer === undefined) await this.#retried(() => this.register());
      for (const command of answer?.commands ?? []) this.#obey(command);
      this.#tasks.resend(RESEND_MS);
      await this.#report();
    }
  }

  #obey(command: link.Command): void {
    const { number, run_task, run_task_group: group } = command;
    if (number !== undefined && number <= this.#acknowledged) return;
    this.#acknowledged = number ?? this.#acknowledged;
    const tasks = this.#tasks;
    if (run_task)
      tasks.launch({ ...run_task, executor: run_task.task.executor }, this.#acknowledged);
    if (group) {
      for (const task of group.task_group.tasks ?? [])
        tasks.launch({ ...group, task }, this.#acknowledged);
    }
    if (command.kill_task) tasks.kill(command.kill_task);
    if (command.acknowledge) tasks.acknowledge(command.acknowledge);
    if (command.resume_updates) tasks.resend(0);
    for (const key of command.reconcile_tasks?.tasks ?? []) tasks.reconcile(key);
    if (command.shutdown_executor) tasks.killAll(command.shutdown_executor);
    if (command.shutdown_framework) tasks.removeFramework(command.shutdown_framework.framework_id);
    if (command.apply_operation) this.#resources = command.apply_operation.resources;
    if (command.drain) tasks.killAll();
    if (command.shutdown) this.#shutDown();
    if (command.call) void this.#refuseCall(command.call);
  }

  #shutDown(): void {
    this.#tasks.killAll();
    this.isStopped = true;
  }

  /** Keeps one report in flight; whatever happens meanwhile goes into the next. */
  async #report(): Promise<void> {
    if (this.#isReporting) return;
    this.#isReporting = true;
    const sender = this.#sender();
    for (;;) {
      const news = this.#tasks.takeReport(sender.agent_id);
      if (news === undefined) break;
      const report = { ...sender, report_number: ++this.#reports, ...news };
      await this.#retried(() =>
        this.#client.post(this.#path("report"), "ReportRequest", "ReportResponse", report),
      );
    }
    this.#isReporting = false;
  }

  async #refuseCall({ call_id }: link.CommandCall): Promise<void> {
    const data = Buffer.from("A paper agent does not serve the agent API.");
    const head = { status: 501, content_type: "text/plain" };
    const reply = { ...this.#sender(), ...head, call_id, sequence: 0, data, last: true };
    await this.#retried(() =>
      this.#client.post(this.#path("call-reply"), "CallReply", "ReportResponse", reply),
    );
  }

  /** Undefined: the agent has stopped, or the session or call that the request names is over. */
  async #retried<T>(attempt: () => Promise<T>): Promise<T | undefined> {
    for (let failures = 0; !this.isStopped; failures++) {
      try {
        return await attempt();
      } catch (error) {
        const code = error instanceof Refused ? error.code : undefined;
        if (code === "REGISTER_AGAIN" || code === "CALL_UNKNOWN") break;
        if (code === "AGENT_GONE") this.#shutDown();
      }
      await sleep(Math.min(RETRY_FIRST_MS * 2 ** failures, RETRY_LAST_MS) * (0.5 + Math.random()));
    }
    return undefined;
  }

  #path(verb: string): string {
    return `relay/${this.#registration?.relay_id}/${verb}`;
  }

  #sender(): { agent_id: mesos.AgentID; session_id: string } {
    const { agent_id } = defined(this.#registration, "the agent has registered");
    return { agent_id, session_id: this.#sessionId };
  }
}
