/** Which message a fault hits, and the checks that keep a fault from silently hitting none. */
import { enumRows } from "../../../worker/protocol/descriptors.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { badArgument, checkFields, choices } from "../arguments.ts";
import type { Message } from "./messages.ts";

/** Selects the calls or events that a fault hits. By default, it hits the next one only. */
export interface FaultOptions {
  /** How many to hit. `Infinity` hits all until `quiet()`. Default: 1. */
  readonly times?: number;
  /** How many matching ones to let through first: 1 hits the second. Default: 0. */
  readonly skip?: number;
  /** Only those about the task with this ID: ACCEPT, KILL, RECONCILE, UPDATE or ACKNOWLEDGE. */
  readonly task?: string;
  /** Only an UPDATE that reports this state, or the ACKNOWLEDGE of such an update. */
  readonly state?: mesos.TaskState;
}

export type Effect =
  | { readonly type: "lose" | "loseResponse" | "repeat" }
  | { readonly type: "delay" | "failTask" | "slowTask"; readonly ms: number };

export interface Rule {
  readonly effect: Effect;
  readonly name: Message["name"];
  readonly options: FaultOptions;
}

const namesOf = (enumName: string): string[] =>
  Object.keys(enumRows[enumName] ?? {}).filter((name) => name !== "UNKNOWN");

/** An error lists only the first names. */
const COMMON = ["SUBSCRIBE", "OFFERS", "ACCEPT", "DECLINE", "UPDATE", "ACKNOWLEDGE", "KILL"];
const CALLS = namesOf("mesos.v1.scheduler.Call.Type");
const EVENTS = namesOf("mesos.v1.scheduler.Event.Type");
/** The master sends these at least once, and every other event at most once. */
const REPEATED_EVENTS = ["UPDATE", "UPDATE_OPERATION_STATUS"];
const WITH_STATE = ["UPDATE", "ACKNOWLEDGE"];
const WITH_TASK = ["ACCEPT", "KILL", "RECONCILE", ...WITH_STATE];

export function isForTasks(type: Effect["type"]): boolean {
  return type === "failTask" || type === "slowTask";
}

export function canSuffer({ name, isCall }: Message, type: Effect["type"]): boolean {
  if (name === "START" || isForTasks(type)) return name === "START" && isForTasks(type);
  if (isCall || type === "lose" || type === "delay") return true;
  return type === "repeat" && REPEATED_EVENTS.includes(name);
}

export function matches({ effect, name, options: { task, state } }: Rule, it: Message): boolean {
  return (
    it.name === name &&
    canSuffer(it, effect.type) &&
    (task === undefined || it.tasks.includes(task)) &&
    (state === undefined || it.state === state)
  );
}

/** Throws unless some message can match the rule. */
export function checkRule({ effect: { type }, name, options }: Rule): void {
  const fail = (problem: string): never => {
    throw new TypeError(`cluster.${type}: ${problem}`);
  };
  const names = [...new Set([...COMMON, ...CALLS, ...EVENTS])];
  if (!isForTasks(type) && !names.includes(name))
    fail(`there is no call or event "${name}". ${choices(String(name), names)}`);
  if (!canSuffer({ name, isCall: CALLS.includes(name), tasks: [] }, type)) {
    fail(
      type === "repeat"
        ? `the only events that can arrive twice are ${REPEATED_EVENTS.join(" and ")}.`
        : `${name} is an event, which has no response. Use cluster.lose.`,
    );
  }
  checkFields(`The last argument of ${type}()`, options, ["times", "skip", "task", "state"]);
  const { times = 1, skip = 0, task, state } = options;
  if (!(times >= 1 && (Number.isInteger(times) || times === Number.POSITIVE_INFINITY)))
    throw badArgument('"times"', "a whole number from 1, or Infinity", times);
  if (!(Number.isInteger(skip) && skip >= 0))
    throw badArgument('"skip"', "a whole number from 0", skip);
  if (task !== undefined && typeof task !== "string")
    throw badArgument('"task"', "a task's ID, as a string", task);
  if (task !== undefined && !isForTasks(type) && !WITH_TASK.includes(name))
    fail(`only ${WITH_TASK.join(", ")} can be selected by task.`);
  if (state !== undefined && !WITH_STATE.includes(name))
    fail(`only ${WITH_STATE.join(" and ")} can be selected by state.`);
  const states = namesOf("mesos.v1.TaskState");
  if (state !== undefined && !states.includes(state))
    fail(`there is no task state "${state}". ${choices(String(state), states)}`);
}
