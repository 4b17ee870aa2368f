/** Chooses events by type and by what they concern. */
import { ALERTS, type EventBody, eventTypes } from "./events.ts";
import { alertTypes } from "./problems.ts";
import type { AgentRef, FrameworkRef } from "./records.ts";
import { matchesUsage } from "./usage.ts";

/** An event must match every field that is given. */
export interface EventFilter {
  /** `task.failed`, all of a subject (`task` or `task.*`), or `alerts`. */
  readonly types?: readonly string[] | undefined;
  /** Includes the roles below it. */
  readonly role?: string | undefined;
  /** These three take an id or a name. */
  readonly framework?: string | undefined;
  readonly agent?: string | undefined;
  readonly task?: string | undefined;
}

/** Empty if the pattern is unknown. */
export function typesMatching(pattern: string): readonly string[] {
  if (pattern === ALERTS) return alertTypes();
  const prefix = `${pattern.replace(/\.\*$/, "")}.`;
  return eventTypes.filter(
    (type) => pattern === "*" || type === pattern || type.startsWith(prefix),
  );
}

/** Undefined: all types. */
export function typesOf({ types }: EventFilter): ReadonlySet<string> | undefined {
  return types && new Set(types.flatMap(typesMatching));
}

export function matcherOf(filter: EventFilter): (event: EventBody) => boolean {
  const types = typesOf(filter);
  const isNamed = (wanted: string | undefined, ...names: (string | undefined)[]): boolean =>
    wanted === undefined || names.includes(wanted);
  return (event) => {
    if (types?.has(event.type) === false) return false;
    if ("usage" in event)
      return filter.task === undefined && event.usage.rows.some((row) => matchesUsage(filter, row));
    const { roles = [], framework, agent } = concernsOf(event);
    const task = "task" in event ? event.task : undefined;
    return (
      (filter.role === undefined ||
        roles.some((role) => `${role}/`.startsWith(`${filter.role}/`))) &&
      isNamed(filter.framework, framework?.id, framework?.name) &&
      isNamed(filter.agent, agent?.id, agent?.hostname) &&
      isNamed(filter.task, task?.id, task?.name)
    );
  };
}

export interface Concerns {
  readonly roles?: readonly string[];
  readonly framework?: FrameworkRef | undefined;
  readonly agent?: Partial<AgentRef>;
}

export function concernsOf(event: EventBody): Concerns {
  if ("task" in event || "executor" in event) {
    const { role, framework, agent } = "task" in event ? event.task : event.executor;
    return { roles: [role], framework, agent };
  }
  if ("agent" in event) return { agent: event.agent, roles: Object.keys(event.agent.reserved) };
  if ("framework" in event) return { framework: event.framework, roles: event.framework.roles };
  if ("definition" in event) return { roles: [event.definition.role] };
  if ("claim" in event) return { framework: event.claim.framework, roles: [event.claim.role] };
  if ("offers" in event) return event.offers;
  if ("inverse_offer" in event) return event.inverse_offer;
  if ("operation" in event) return event.operation;
  if ("machine" in event) return { agent: event.machine };
  return "role" in event ? { roles: [event.role] } : {};
}
