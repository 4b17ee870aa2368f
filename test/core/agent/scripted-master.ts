/**
 * A master for one simulated agent. It sends far more commands than a simulated cluster does, loses
 * acknowledgements, and checks that
 *
 * 1. an update names its run, and none follows a terminal one; 2. the states of a command task come
 * in order, STARTING first; 3. a task finds in a volume what earlier tasks wrote since the volume
 * was created, and nothing older; 4. the exit of every executor is reported.
 */
import type { AgentState } from "../../../agent/core/state.ts";
import type { LinkAnswer } from "../../../agent/host/ports.ts";
import type { Answering } from "../../../agent/testing/hosts/network.ts";
import type * as link from "../../../worker/protocol/link/messages.ts";
import { isTerminal } from "../../../worker/protocol/task-state.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { assert, defined } from "../../../worker/std/assert.ts";
import { ok } from "../../../worker/std/result.ts";
import { AgentNode, type ControlPlane } from "../../simulator/agent-node.ts";
import type { World } from "../../simulator/world.ts";
import { AGENT_ID, facts, task, volume } from "./bench.ts";

const ALIVE: readonly mesos.TaskState[] = ["TASK_STARTING", "TASK_RUNNING", "TASK_KILLING"];
const framework_id = { value: "f1" };

interface Volume {
  readonly id: string;
  content: string;
}

interface Run {
  readonly number: bigint;
  readonly isEntrusted: boolean;
  readonly volume?: Volume;
  /** In the order in which they first arrived. */
  readonly states: mesos.TaskState[];
}

export class ScriptedMaster implements ControlPlane {
  readonly agent: AgentNode;
  /** By task id; no id is used twice. */
  readonly runs = new Map<string, Run>();
  readonly #world: World;
  readonly #framework: mesos.FrameworkInfo;
  readonly #volumes = new Map<string, Volume>();
  readonly #liveExecutors = new Set<string>();
  readonly #seenUpdates = new Set<string>();
  /** Command number n is at index n - 1. */
  readonly #commands: link.Command[] = [];
  readonly #volatile: link.Command[] = [];

  readonly serve: ControlPlane["serve"] = {
    register: (_, { respond }) =>
      respond(ok({ agent_id: { value: AGENT_ID }, relay_id: "relay-1", poll_hold_seconds: 2 })),
    poll: ({ message }, answering) =>
      this.#world.clock.after(this.#below(2_000), () => this.#answerPoll(message, answering)),
    report: ({ message: { updates = [], executor_exits = [] } }, { respond }) => {
      for (const update of updates) this.#receive(update);
      for (const { executor_id } of executor_exits) this.#liveExecutors.delete(executor_id.value);
      respond(ok({}));
    },
  };

  constructor(world: World, framework: mesos.FrameworkInfo) {
    this.#world = world;
    this.#framework = framework;
    this.agent = new AgentNode(world, { name: "agent", info: facts.agentInfo, controlPlane: this });
    this.agent.machine.onTaskStart = ({ task_id }) => this.#writeToVolume(task_id.value);
  }

  disagreement(state: AgentState): string | undefined {
    const last = Number(state.agent.get("agent")?.lastCommand);
    if (last !== this.#commands.length) return `has only got to command ${last}`;
    const [executor] = this.#liveExecutors;
    if (executor !== undefined) return `has not reported the exit of ${executor}`;
    const stale = [...this.agent.machine.volumes.keys()].find((id) => !this.#volumes.has(id));
    return stale && `still has volume ${stale}`;
  }

  launchTask(): void {
    const volume = [...this.#volumes.values()][this.#below(4)];
    const run_task = { framework: this.#framework, task: this.#newTask({ volume }) };
    this.#send({ type: "RUN_TASK", run_task });
  }

  /** One to three tasks for one of two executors. */
  launchOn(type: "DEFAULT" | "CUSTOM"): void {
    const framework = this.#framework;
    const isEntrusted = type === "CUSTOM";
    const executor_id = { value: `${type}${this.#below(2)}` };
    const executor = { type, executor_id, command: isEntrusted ? { value: "x" } : undefined };
    this.#liveExecutors.add(executor_id.value);
    if (isEntrusted && this.#below(2) === 0) {
      const task = { ...this.#newTask({ isEntrusted }), executor };
      this.#send({ type: "RUN_TASK", run_task: { framework, task } });
      return;
    }
    const length = 1 + this.#below(3);
    const tasks = Array.from({ length }, () => this.#newTask({ isEntrusted, isInGroup: true }));
    const run_task_group = { framework, executor, task_group: { tasks } };
    this.#send({ type: "RUN_TASK_GROUP", run_task_group });
  }

  kill(): void {
    const live = this.#liveRuns();
    const [value, run] = live[this.#below(live.length || 1)] ?? [];
    if (value === undefined || run === undefined) return;
    this.#world.truth.killsAsked.add(`f1/${value}`);
    const kill_task = { framework_id, task_id: { value }, run_number: run.number };
    this.#send({ type: "KILL_TASK", kill_task });
  }

  drain(): void {
    for (const [taskId] of this.#liveRuns()) this.#world.truth.killsAsked.add(`f1/${taskId}`);
    const config = { max_grace_period: { nanoseconds: 1_000_000_000n } };
    this.#send({ type: "DRAIN", drain: { config } });
  }

  /** Creates a volume, or destroys an unused one. */
  operate(): void {
    const id = `v${this.#below(3)}`;
    if (this.#liveRuns().some(([, run]) => run.volume?.id === id)) return;
    const volumes = [volume(id)];
    const existed = this.#volumes.delete(id);
    if (!existed) this.#volumes.set(id, { id, content: "" });
    const info: mesos.OfferOperation = existed
      ? { type: "DESTROY", destroy: { volumes } }
      : { type: "CREATE", create: { volumes } };
    const apply_operation = { operation_uuid: new Uint8Array(16), info };
    this.#send({ type: "APPLY_OPERATION", apply_operation });
  }

  #below(limit: number): number {
    return this.#world.dice("script").below(limit);
  }

  #liveRuns(): readonly (readonly [string, Run])[] {
    return [...this.runs].filter(([, { states }]) => !states.some(isTerminal));
  }

  #send(command: link.Command): void {
    this.#commands.push({ ...command, number: BigInt(this.#commands.length + 1) });
  }

  /** A task for the next command. */
  #newTask(kind: { volume?: Volume; isEntrusted?: boolean; isInGroup?: boolean }): mesos.TaskInfo {
    const { isEntrusted = false, isInGroup = false } = kind;
    const run = this.#commands.length + 1;
    const intent = this.#world.newIntent();
    const taskId = `t${intent}`;
    this.runs.set(taskId, { number: BigInt(run), isEntrusted, volume: kind.volume, states: [] });
    this.#world.truth.addRun({
      run,
      frameworkId: "f1",
      taskId,
      agentId: AGENT_ID,
      isInGroup,
      isEntrusted,
    });
    // Half of the tasks outlast the default grace period.
    const termMs = this.#below(6_000);
    const value = `run ${this.#below(20_000)} exit ${this.#below(2)} term ${termMs} as ${intent}`;
    if (isEntrusted) return task(taskId, { command: undefined, data: Buffer.from(value) });
    const uris = this.#below(3) === 0 ? [{ value: "http://x/y" }] : [];
    const resources = kind.volume === undefined ? [] : [volume(kind.volume.id)];
    return task(taskId, { command: { value, uris }, resources });
  }

  #answerPoll(poll: link.PollRequest, { respond }: Answering<LinkAnswer<"poll">>): void {
    // Some answers repeat commands that the agent has acknowledged.
    const from = Math.max(Number(poll.acknowledged_command) - this.#below(3), 0);
    // As from the real master, a total includes the operations that are still on their way.
    const resources = [...this.#volumes.keys()].map((id) => volume(id));
    const numbered = this.#commands.slice(from).map((command) => ({
      ...command,
      apply_operation: command.apply_operation && { ...command.apply_operation, resources },
    }));
    respond(ok({ commands: [...numbered, ...this.#volatile.splice(0)] }));
  }

  #receive({ status, run_number }: link.StatusUpdate): void {
    const { task_id, state, uuid } = status;
    const run = this.runs.get(task_id.value);
    assert(run?.number === run_number && uuid !== undefined, "an update has its run and a uuid");
    if (!this.#seenUpdates.has(String(uuid))) {
      this.#seenUpdates.add(String(uuid));
      const last = run.states.at(-1);
      assert(last === undefined || !isTerminal(last), `nothing follows ${last}`);
      const rank = ALIVE.indexOf(state);
      const isNext = last === undefined ? rank === 0 : rank > ALIVE.indexOf(last);
      assert(run.isEntrusted || isTerminal(state) || isNext, `${state} may follow ${last}`);
      run.states.push(state);
    }
    this.#world.truth.frameworkSaw("f1", status);
    this.#world.checkTruth();
    if (this.#world.fault("answerLost")) return;
    this.#volatile.push({ type: "ACKNOWLEDGE", acknowledge: { framework_id, task_id, uuid } });
  }

  #writeToVolume(taskId: string): void {
    const { volume } = defined(this.runs.get(taskId), "the task is known");
    if (volume === undefined) return;
    const { volumes } = this.agent.machine;
    const found = volumes.get(volume.id) ?? "";
    assert(found === volume.content, `${taskId} finds '${volume.content}', not '${found}'`);
    volume.content = taskId;
    volumes.set(volume.id, taskId);
  }
}
