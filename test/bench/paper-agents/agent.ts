/** An agent on paper: it speaks the link protocol, and runs nothing. */
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { linkRetryMs } from "../../../agent/host/link/session.ts";
import type { LinkAnswer, LinkRequest, Transport, Verb } from "../../../agent/host/ports.ts";
import type * as link from "../../../worker/protocol/link/messages.ts";
import { withoutTaskText } from "../../../worker/protocol/link/task-text.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { defined } from "../../../worker/std/assert.ts";
import type { LinkClient, LinkOptions } from "./link-client.ts";
import { PaperTasks, type TaskCounts } from "./tasks.ts";

/** Unacknowledged updates are repeated so long after the last report, doubling like an agent's. */
const RESEND_FIRST_MS = 10_000;
const RESEND_LAST_MS = 600_000;

interface Options extends LinkOptions {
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
  readonly #linkOptions: LinkOptions;
  #transport: Transport;
  #resendTimer: NodeJS.Timeout | undefined;
  #registration: link.RegisterResponse | undefined;
  /** The total after the latest offer operation. */
  #resources: readonly mesos.Resource[] | undefined;
  #acknowledged = 0n;
  #polls = 0;
  #reports = 0;
  #isReporting = false;
  isStopped = false;

  constructor({ client, info, taskMs, counts, ...linkOptions }: Options) {
    this.#linkOptions = linkOptions;
    this.#transport = client.http;
    this.#client = client;
    this.#info = info;
    this.#tasks = new PaperTasks({ taskMs, counts, onFinished: () => void this.#report() });
  }

  /** One attempt. */
  async register(): Promise<LinkAnswer<"register">> {
    const answer = await this.#client.send(this.#client.http, {
      verb: "register",
      message: {
        protocol_version: 1,
        session_id: this.#sessionId,
        agent_info: { ...this.#info, id: this.#registration?.agent_id },
        ip: "127.0.0.1",
        version: "1.12.0",
        capabilities: [{ type: "MULTI_ROLE" }],
        mounts_shared_volumes: true,
        runs_several_checks: true,
        platform: "linux/amd64",
        runs_launcher: true,
        sends_signals: true,
        runs_projects: true,
        features: ["seeds_once"],
        last_command: this.#acknowledged,
        resources: this.#resources,
        ...this.#tasks.inventory(),
      },
    });
    if (!answer.ok) return answer;
    const relayId = answer.value.relay_id;
    if (relayId !== this.#registration?.relay_id)
      this.#transport = this.#client.linkTo(relayId, this.#linkOptions);
    this.#registration = answer.value;
    this.#tasks.resend();
    return answer;
  }

  /** Polls until the agent is stopped, shut down or marked gone. */
  async run(): Promise<void> {
    while (!this.isStopped) {
      const answer = await this.#send("poll", {
        ...this.#sender(),
        poll_number: ++this.#polls,
        acknowledged_command: this.#acknowledged,
        accepts_task_text: true,
        accepts_pushes: true,
      });
      if (answer === undefined) await this.#retried<"register">(() => this.register());
      for (const command of answer?.commands ?? []) this.#obey(withoutTaskText(command));
      void this.#report();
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
    if (command.resume_updates) tasks.resend();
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
  async #report(resendMs = RESEND_FIRST_MS): Promise<void> {
    if (this.#isReporting) return;
    this.#isReporting = true;
    const sender = this.#sender();
    for (;;) {
      const news = this.#tasks.takeReport(sender.agent_id);
      if (news === undefined) break;
      const report = { ...sender, report_number: ++this.#reports, ...news };
      await this.#send("report", report);
      this.#resendLater(resendMs);
    }
    this.#isReporting = false;
  }

  async #refuseCall({ call_id }: link.CommandCall): Promise<void> {
    const data = Buffer.from("A paper agent does not serve the agent API.");
    const head = { status: 501, content_type: "text/plain" };
    const reply = { ...this.#sender(), ...head, call_id, sequence: 0, data, last: true };
    await this.#send("call-reply", reply);
  }

  #resendLater(delayMs: number): void {
    clearTimeout(this.#resendTimer);
    this.#resendTimer = setTimeout(() => {
      this.#tasks.resend();
      if (!this.isStopped) void this.#report(Math.min(2 * delayMs, RESEND_LAST_MS));
    }, delayMs).unref();
  }

  #send<V extends Verb>(verb: V, message: LinkRequest<V>["message"]) {
    const onPush = ({ commands = [] }: link.PollResponse): void => {
      for (const command of commands) this.#obey(command);
    };
    const request = { verb, message, relayId: this.#registration?.relay_id, onPush };
    return this.#retried<V>(() => this.#client.send(this.#transport, request));
  }

  /** Undefined: the agent has stopped, or the session or call that the request names is over. */
  async #retried<V extends Verb>(attempt: () => Promise<LinkAnswer<V>>) {
    for (let failures = 1; !this.isStopped; failures++) {
      const answer = await attempt();
      if (answer.ok) return answer.value;
      const { code } = answer.error;
      if (code === "GONE") this.#shutDown();
      await sleep(linkRetryMs(failures, this.#transport.backoffCapMs, Math.random()));
      if (code !== "FAILED") break;
    }
    return undefined;
  }

  #sender(): { agent_id: mesos.AgentID; session_id: string } {
    const { agent_id } = defined(this.#registration, "the agent has registered");
    return { agent_id, session_id: this.#sessionId };
  }
}
