/** A step of a built-in framework as one line of the trace. */
import type { Effect, Kinds, MasterEvent } from "../../../worker/frameworks/core/contract.ts";
import type { Step } from "./workload.ts";

export function stepText({ input, effects }: Step<Kinds>): string {
  const heard = input.type === "EVENTS" ? input.events.map(eventText).join(", ") : input.type;
  return `${heard} -> ${effects.flatMap(effectText).join(", ")}`;
}

function eventText(event: MasterEvent): string {
  if (event.type === "OFFERS") return `OFFERS ${event.offers.map(({ hostname }) => hostname)}`;
  if (event.type !== "UPDATE") return event.type;
  const { state, task_id, healthy } = event.status;
  return `${state} ${task_id.value}${healthy === undefined ? "" : ` healthy=${healthy}`}`;
}

function effectText(effect: Effect<Kinds>): readonly string[] {
  if (effect.type === "NOTIFY" || effect.type === "AUDIT") return [];
  if (effect.type === "ANNOUNCE")
    return [`${effect.announcement.type} (${effect.announcement.message})`];
  const { type, kill, accept } = effect.call;
  return (
    accept?.operations?.map((operation) => String(operation.type)) ?? [
      kill ? `KILL ${kill.task_id.value}` : String(type),
    ]
  );
}
