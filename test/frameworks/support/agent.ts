/** An emulated agent on virtual time. It speaks the link protocol to the master and its relay. */

import { gaugesIn } from "../../../agent/core/gauges.ts";
import { agentCapabilities } from "../../../agent/core/registration.ts";
import { isOnOutdatedCopy, mergeRecords, writtenBy } from "../../../agent/core/volume-records.ts";
import { addReading, newMeter, takeSample } from "../../../agent/host/usage/meter.ts";
import type { ControlPlane } from "../../../agent/testing/hosts/control-plane.ts";
import {
  decodeVolumeSync,
  encodeVolumeSync,
  VOLUME_SYNC,
} from "../../../worker/protocol/agents/volume-sync.ts";
import type { AgentId, RelayId } from "../../../worker/protocol/ids.ts";
import type * as link from "../../../worker/protocol/link/messages.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { type Launch, TestTask } from "./task.ts";

const RETRY_MS = 100;
const RESEND_MS = 10_000;

export interface AgentSite {
  readonly plane: ControlPlane;
  onLaunch(task: TestTask): void;
  onKill(task: TestTask): void;
}

export class TestAgent {
  readonly hostname: string;
  readonly ip: string;
  /** Until their ends are acknowledged. */
  readonly tasks = new Map<string, TestTask>();
  /** The total after the latest reservation or volume. */
  resources: readonly mesos.Resource[] | undefined;
  /** Sent with the next registration. Undefined: an agent of an earlier release. */
  limits: link.RegisterRequest["limits"];
  /** Set it to keep one archive for all volumes. Without it, the agent is too old for that. */
  archive: Buffer | undefined;
  /** Set it to respond to calls of the agent's API. */
  onCall:
    | ((call: link.CommandCall) => Pick<link.CallReply, "status" | "content_type" | "data">)
    | undefined;
  /** What its uploads report as lost. */
  incomplete: string | undefined;
  /** Like an agent of an earlier release, or one whose messages are lost. */
  ignoresGauges = false;
  /** Undefined: an agent of an earlier release, which keeps none. */
  volumeRecords = [];
  /** Sent with the next registration. */
  moreFeatures: string[] = [];
  #site: AgentSite;
  readonly #info: mesos.AgentInfo;
  readonly #unsent = new Set<TestTask>();
  readonly #exits: link.ExecutorExit[] = [];
  #registered: { agentId: AgentId; relayId: RelayId; session_id: string } | undefined;
  /** Replaced to end the loop of an earlier connection. */
  #connection: object | undefined;
  #acknowledged = 0n;
  #number = 0;
  #isResending = false;
  #spareCpus = 0;

  constructor(
    site: AgentSite,
    { ip, limits, ...info }: mesos.AgentInfo & Pick<link.RegisterRequest, "ip" | "limits">,
  ) {
    this.limits = limits;
    this.#site = site;
    this.#info = info;
    this.hostname = info.hostname;
    this.ip = ip;
    this.reconnect();
  }

  get id(): string {
    return this.#registered?.agentId ?? "";
  }

  seconds(): number {
    return this.#site.plane.clock.nowMs / 1_000;
  }

  /** Reports its estimate now, and whenever the master asks. */
  estimateSpare(cpus: number): void {
    this.#spareCpus = cpus;
    const spare = { number: ++this.#number, cpus };
    const { relayId } = this.#registered;
    this.#site.plane.cluster
      .relay(relayId)
      .report(relayId, { ...this.#sender(), report_number: spare.number, spare }, 0)
      .catch(() => {});
  }

  /** Reports why it cannot start tasks, or that it can again. */
  obstruct(obstacle: string | undefined): void {
    this.#reportStanding({ number: ++this.#number, obstacle });
  }

  /** Its process is stopped on purpose, and its tasks go on. */
  stop(): void {
    this.#reportStanding({ number: ++this.#number, leaves: true });
    this.disconnect();
  }

  /** Reports that the output of all tasks up to this command is in the bucket. */
  reportUploads(uploaded_after = this.#acknowledged): void {
    this.#reportStanding({ number: ++this.#number, uploaded_after });
  }

  #reportStanding(standing: link.Standing): void {
    const { relayId } = this.#registered;
    void this.#site.plane.cluster
      .relay(relayId)
      .report(relayId, { ...this.#sender(), report_number: standing.number, standing }, 0);
  }

  /** Its tasks go on. The master calls it unreachable after 75 s. */
  disconnect(): void {
    this.#connection = undefined;
  }

  reconnect(): void {
    this.#connection = {};
    void this.#stayConnected(this.#connection);
  }

  /** Restarts with this attribute, or without it. */
  setAttribute(name: string, value: string | number | undefined): void {
    const others = this.#info.attributes?.filter((it) => it.name !== name) ?? [];
    const typed =
      typeof value === "number"
        ? { type: "SCALAR", scalar: { value } }
        : { type: "TEXT", text: { value } };
    Object.assign(this.#info, {
      attributes: value === undefined ? others : [...others, { name, ...typed }],
    });
    this.reconnect();
  }

  /** Restarts with the URL of another cluster. Its id and tasks stay. */
  moveTo(site: AgentSite): void {
    this.#site = site;
    this.#unsent.clear();
    this.#isResending = false;
    this.reconnect();
  }

  /** The machine returns with its id, reservations and volumes, but without its tasks. */
  reboot(): void {
    this.disconnect();
    for (const task of this.tasks.values()) task.end("TASK_GONE", "The machine has restarted");
    this.reconnect();
  }

  /** Reports that the task has used so much in each of the last minutes, as a real agent would. */
  measureMinutes(task: TestTask, minutes: readonly { cpus: number; mem: number }[]): void {
    const { clock, cluster } = this.#site.plane;
    const meter = newMeter(clock.nowMs - minutes.length * 60_000);
    for (const { cpus, mem } of minutes) {
      addReading(meter, { cpuSeconds: cpus * 60, mem }, meter.readMs + 60_000);
      takeSample(meter);
    }
    const { launch } = task;
    const key = {
      framework_id: frameworkIdOf(launch),
      task_id: launch.task.task_id,
      run_number: launch.run_number,
    };
    const usage = { clock_ms: clock.nowMs, tasks: [{ task: key, samples: meter.unsent }] };
    const { relayId } = this.#registered;
    void cluster
      .relay(relayId)
      .report(relayId, { ...this.#sender(), report_number: ++this.#number, usage }, 0);
  }

  /** The tasks of a group fail together, and their executor ends with the last one. */
  changed(task: TestTask): void {
    this.#send([task]);
    const { executor, framework, run_number } = task.launch;
    if (task.isLive || executor === undefined || framework.id === undefined) return;
    const others = [...this.tasks.values()].filter(
      (other) => other.isLive && other.launch.run_number === run_number,
    );
    if (others.length === 0)
      this.#exits.push({
        framework_id: framework.id,
        executor_id: executor.executor_id,
        status: 0,
      });
    if (task.state !== "TASK_FINISHED") for (const other of others) other.end("TASK_KILLED");
  }

  async #stayConnected(connection: object): Promise<void> {
    const { cluster, clock } = this.#site.plane;
    let mustRegister = true;
    while (this.#connection === connection) {
      if (mustRegister) mustRegister = !(await this.#register().catch(() => false));
      const relayId: RelayId | undefined = mustRegister ? undefined : this.#registered?.relayId;
      const poll = {
        ...this.#sender(),
        poll_number: ++this.#number,
        acknowledged_command: this.#acknowledged,
      };
      const answer =
        relayId &&
        (await cluster
          .relay(relayId)
          .poll(relayId, poll)
          .catch(() => undefined));
      if (this.#connection !== connection) return;
      if (answer?.type === "COMMANDS") for (const command of answer.commands) this.#obey(command);
      else await new Promise<void>((resolve) => clock.after(RETRY_MS, resolve));
      if (answer?.type === "REFUSED" && answer.code === "REGISTER_AGAIN") mustRegister = true;
    }
  }

  async #register(): Promise<boolean> {
    const { plane } = this.#site;
    const request: link.RegisterRequest = {
      protocol_version: 1,
      session_id: `${this.hostname}-${this.ip}-${++this.#number}`,
      agent_info: { ...this.#info, id: this.#registered && { value: this.id } },
      ip: this.ip,
      version: "1.12.0",
      capabilities: agentCapabilities.map((type) => ({ type })),
      resolves_secrets: true,
      mounts_shared_volumes: !this.limits?.lacks_shared_volumes,
      runs_several_checks: true,
      platform: "linux/amd64",
      runs_launcher: true,
      sends_signals: true,
      runs_projects: !this.limits?.lacks_projects,
      features: [
        "spare_cpus",
        ...this.moreFeatures,
        ...(this.limits?.lacks_seeding ? [] : ["seeds_once", "volume_attributes", "former_names"]),
      ],
      limits: this.limits,
      enforces_strict_isolation: !this.limits?.lacks_strict_isolation,
      last_command: this.#acknowledged,
      resources: this.resources,
      ...this.#inventory(),
    };
    const applied = await plane.cluster.master.apply({}, { type: "AGENT_REGISTER", request });
    if (applied.type !== "REPLIED") return false;
    const { reply } = applied;
    if (reply.type === "REFUSED" && reply.error.code === "AGENT_GONE") this.#shutDown();
    else if (reply.type === "REFUSED")
      plane.clock.fail(`${this.hostname} was refused: ${JSON.stringify(reply.error)}`);
    if (reply.type !== "REGISTERED") return false;
    this.#registered = { ...reply, session_id: request.session_id };
    this.#send(this.tasks.values());
    return true;
  }

  #inventory(): Partial<link.RegisterRequest> {
    const all = [...this.tasks.values()];
    const executors = new Map<bigint, link.AgentExecutor>();
    const tasks = all.map(({ launch, state, isLive }) => {
      const { task, executor, run_number } = launch;
      const { name, task_id, agent_id, resources } = task;
      const framework_id = frameworkIdOf(launch);
      if (executor && isLive) executors.set(run_number, { framework_id, executor });
      return {
        task: {
          name,
          task_id,
          agent_id,
          resources,
          framework_id,
          executor_id: executor?.executor_id,
          state,
        },
        run_number,
      };
    });
    const frameworks = new Map(
      all.map(({ launch: { framework } }) => [framework.id?.value, framework]),
    );
    return { tasks, executors: [...executors.values()], frameworks: [...frameworks.values()] };
  }

  #obey(command: link.Command): void {
    const {
      number,
      run_task,
      run_task_group: group,
      kill_task,
      acknowledge,
      shutdown_framework,
    } = command;
    if (number !== undefined && number <= this.#acknowledged) return;
    this.#acknowledged = number ?? this.#acknowledged;
    if (run_task) this.#launch([{ ...run_task, executor: run_task.task.executor }]);
    if (group) this.#launch((group.task_group.tasks ?? []).map((task) => ({ ...group, task })));
    if (kill_task) {
      const graceNs = kill_task.kill_policy?.grace_period?.nanoseconds;
      const task = this.tasks.get(kill_task.task_id.value);
      if (task && graceNs !== undefined) task.graceMs = Number(graceNs / 1_000_000n);
      this.#kill((each) => each === task);
    }
    if (shutdown_framework)
      this.#kill(
        ({ launch }) => frameworkIdOf(launch).value === shutdown_framework.framework_id.value,
      );
    const asked = command.framework_message && gaugesIn(command.framework_message.data);
    if (asked && !this.ignoresGauges)
      this.tasks.get(asked.task_id.value)?.setGauges(asked.gauges ?? []);
    if (command.framework_message?.executor_id.value === VOLUME_SYNC)
      this.#syncVolumes(command.framework_message);
    if (command.estimate_spare_ms && this.#spareCpus > 0) this.estimateSpare(this.#spareCpus);
    if (command.drain) this.#kill(() => true);
    if (acknowledge) this.#acknowledge(acknowledge);
    if (command.resume_updates) this.#send(this.tasks.values());
    for (const key of command.reconcile_tasks?.tasks ?? []) this.#reconcile(key);
    if (command.apply_operation) this.resources = command.apply_operation.resources;
    if (command.shutdown) this.#shutDown();
    if (command.call?.volume) void this.#transfer(command.call.call_id, command.call.volume);
    else if (command.call && this.onCall) {
      const { relayId } = this.#registered;
      const ids = { ...this.#sender(), call_id: command.call.call_id, sequence: 0, last: true };
      const reply = { ...ids, ...this.onCall(command.call.restricted?.call ?? command.call) };
      void this.#site.plane.cluster.relay(relayId).callReply(relayId, reply);
    }
  }

  #keepRecords(sent = []): void {
    this.volumeRecords &&= mergeRecords([...this.volumeRecords, ...sent], this.resources);
  }

  #syncVolumes({ data, ...ids }: link.CommandFrameworkMessage): void {
    if (this.volumeRecords === undefined) return;
    const { number, records } = decodeVolumeSync(data);
    this.#keepRecords(records);
    this.#kill(({ info }) => isOnOutdatedCopy(info, records ?? [], this.volumeRecords));
    const writers = [...this.tasks.values()].flatMap((it) => (it.isLive ? writtenBy(it.info) : []));
    const reply = {
      ...ids,
      data: encodeVolumeSync({ number, records: this.volumeRecords, writers }),
    };
    const report = { ...this.#sender(), report_number: ++this.#number, executor_messages: [reply] };
    const { relayId } = this.#registered;
    this.#site.plane.cluster
      .relay(relayId)
      .report(relayId, report, 0)
      .catch(() => {});
  }

  async #transfer(call_id: string, call: link.VolumeCall): Promise<void> {
    const { upload, measured_id } = call;
    const { relayId } = this.#registered;
    const relay = this.#site.plane.cluster.relay(relayId);
    const ids = { ...this.#sender(), call_id };
    const reply = (status: number, content_type: string, data: Uint8Array) =>
      relay.callReply(relayId, { ...ids, sequence: 0, status, content_type, data, last: true });
    if (this.archive === undefined) return void reply(501, "text/plain", new Uint8Array());
    const usage = JSON.stringify({ used_mb: this.archive.length / 2 ** 20 });
    if (measured_id) return void reply(200, "application/json", Buffer.from(usage));
    if (call.link) return void reply(200, "application/json", Buffer.from('{"has_rest":false}'));
    if (upload === undefined) return void reply(200, "application/gzip", this.archive);
    const pieces = [this.archive.subarray(0, upload.offset)];
    for (let last = false; !last;) {
      const piece = await relay.callInput(relayId, { ...ids, sequence: pieces.length - 1 });
      pieces.push(piece.data);
      last = piece.last;
    }
    this.archive = Buffer.concat(pieces);
    const uploaded = JSON.stringify({ received: this.archive.length, incomplete: this.incomplete });
    await reply(200, "application/json", Buffer.from(uploaded));
  }

  #launch(launches: readonly Omit<Launch, "run_number">[]): void {
    const tasks = launches.map(
      (launch) => new TestTask(this, { ...launch, run_number: this.#acknowledged }),
    );
    const records = launches[0]?.task.rimrock_terms?.volume_records;
    if (records) this.#keepRecords(records);
    for (const task of tasks) this.tasks.set(task.id, task);
    const isOutdated = records?.some(({ key }) =>
      this.volumeRecords?.every((it) => it.key !== key),
    );
    if (isOutdated)
      this.#site.plane.clock.fail(`${tasks[0].id} was launched on an outdated or missing copy`);
    for (const task of tasks) this.#site.onLaunch(task);
  }

  #kill(isMeant: (task: TestTask) => boolean): void {
    for (const task of this.tasks.values())
      if (task.isLive && isMeant(task)) this.#site.onKill(task);
  }

  #reconcile({ framework_id: id, task_id, run_number }: link.TaskKey): void {
    if (this.tasks.has(task_id.value)) return;
    const task = { name: "", task_id, agent_id: { value: this.id } };
    const unknown = new TestTask(this, { framework: { id, name: "", user: "" }, task, run_number });
    this.tasks.set(unknown.id, unknown);
    unknown.end("TASK_DROPPED");
  }

  #acknowledge({ task_id, uuid }: link.CommandAcknowledge): void {
    const task = this.tasks.get(task_id.value);
    if (task === undefined) return;
    const { unacknowledged } = task;
    unacknowledged.splice(
      0,
      unacknowledged.findIndex((sent) => String(sent.uuid) === String(uuid)) + 1,
    );
    if (unacknowledged.length === 0 && !task.isLive) this.tasks.delete(task.id);
  }

  #shutDown(): void {
    this.disconnect();
    for (const task of this.tasks.values()) task.end("TASK_KILLED");
  }

  #send(tasks: Iterable<TestTask>): void {
    if (this.#unsent.size === 0) this.#site.plane.clock.after(0, () => this.#report());
    for (const task of tasks) this.#unsent.add(task);
  }

  #report(): void {
    const { cluster, clock } = this.#site.plane;
    const updates = [...this.#unsent].flatMap(({ launch, state, unacknowledged }) =>
      unacknowledged.map((status) => ({
        framework_id: frameworkIdOf(launch),
        run_number: launch.run_number,
        latest_state: state,
        status,
      })),
    );
    this.#unsent.clear();
    const relayId = this.#connection && this.#registered?.relayId;
    if (relayId === undefined || updates.length === 0) return;
    const report = {
      ...this.#sender(),
      report_number: ++this.#number,
      updates,
      executor_exits: this.#exits.splice(0),
    };
    // A lost report is covered by the next one.
    cluster
      .relay(relayId)
      .report(relayId, report, 0)
      .catch(() => {});
    if (this.#isResending) return;
    this.#isResending = true;
    clock.after(RESEND_MS, () => {
      this.#isResending = false;
      this.#send(this.tasks.values());
    });
  }

  /** Reports one sample for each of its tasks. */
  async measure(figures: Partial<link.UsageSample>): Promise<void> {
    const { cluster, clock } = this.#site.plane;
    const clock_ms = clock.nowMs;
    const samples = [{ clock_ms, cpus: 0, mem: 0, used: { cpu_seconds: 0 }, ...figures }];
    const tasks = [...this.tasks.values()].map(({ launch }) => {
      const { task, run_number } = launch;
      const key = { framework_id: frameworkIdOf(launch), task_id: task.task_id, run_number };
      return { task: key, samples };
    });
    const report = { ...this.#sender(), report_number: ++this.#number, usage: { clock_ms, tasks } };
    const { relayId } = this.#registered;
    await cluster.relay(relayId).report(relayId, report, 0);
  }

  #sender() {
    return { agent_id: { value: this.id }, session_id: this.#registered?.session_id ?? "" };
  }
}

function frameworkIdOf({ framework }: Launch): mesos.FrameworkID {
  return framework.id ?? { value: "" };
}
