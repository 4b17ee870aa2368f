/** Resolves what an operator typed: an id, a framework's name, a host name, or `S1`. */
import type { CallError } from "../../../api/master-errors.ts";
import { isBuiltIn } from "../../../protocol/access/built-in-principal.ts";
import type { AgentId, FrameworkId } from "../../../protocol/ids.ts";
import type { Quantities } from "../../../resources/resource.ts";
import { ancestorsOf, checkRole } from "../../../resources/roles.ts";
import { parseResourcesText } from "../../../resources/text.ts";
import { unreachable } from "../../../std/assert.ts";
import { nearest } from "../../../std/nearest.ts";
import { err, ok, type Result } from "../../../std/result.ts";
import { frameworkInfo } from "../../facts/framework.ts";
import type { AgentRow, FrameworkRow } from "../../state/rows.ts";
import type { MasterState } from "../../state/state.ts";

/** A read that yields after every few rows, so that other turns can run in between. */
export type Steps<T> = Generator<undefined, Result<T, CallError>>;

/** How many frameworks or agents are searched for a suggestion. */
const COMPARED = 500;
/** A longer text is taken for an id. */
const ID_LENGTH = 25;
const IDS_NAMED = 5;

/**
 * Matches the id, its last part (`0003`), the name, or a unique id prefix; prefers the connected
 * framework among namesakes. Yields where the reader may pause, because names have to be decoded.
 */
export function* frameworkNamed(state: MasterState, name: string): Steps<FrameworkRow> {
  const { framework, completedFramework } = state.tables;
  const known = framework.get(name as FrameworkId);
  if (known !== undefined) return ok(known);
  if (completedFramework.has(name)) return err({ code: "FRAMEWORK_COMPLETED", frameworkId: name });
  const named: FrameworkRow[] = [];
  const isEnding = /^\d{4,}$/.test(name);
  for (const row of framework.rows()) {
    if (frameworkInfo(row).name === name || (isEnding && row.id.endsWith(`-${name}`))) {
      named.push(row);
    }
    yield;
  }
  if (named.length === 0) named.push(...beginningWith(framework.rows(), name));
  // The ids of all built-in frameworks end like that of the cluster's first one.
  const numbered = isEnding ? named.filter((row) => !isBuiltIn(frameworkInfo(row))) : [];
  const meant = numbered.length > 0 ? numbered : named;
  const connected = meant.filter(({ connection }) => connection.state === "CONNECTED");
  const [found, another] = connected.length > 0 ? connected : meant;
  if (found !== undefined && another === undefined) return ok(found);
  if (found !== undefined) {
    const ids = named.slice(0, IDS_NAMED).map(({ id }) => id);
    return err({ code: "FRAMEWORK_NAME_AMBIGUOUS", name, ids });
  }
  const isId = name.length > ID_LENGTH;
  const some = framework.rows().slice(0, COMPARED);
  const names = some.map((row) => (isId ? row.id : frameworkInfo(row).name));
  return err({ code: "FRAMEWORK_NAME_UNKNOWN", name, meant: nearest(name, names) });
}

function beginningWith<R extends { readonly id: string }>(rows: readonly R[], name: string): R[] {
  return name === "" ? [] : rows.filter(({ id }) => id.startsWith(name));
}

/** Matches the id, its last part (`S1`), the host name, or a unique id prefix. */
export function agentNamed(state: MasterState, name: string): Result<AgentRow, CallError> {
  const { agent, goneAgent } = state.tables;
  const known = agent.get(name as AgentId);
  if (known !== undefined) return ok(known);
  if (goneAgent.has(name)) return err({ code: "AGENT_MARKED_GONE", agentId: name });
  const ending = /^S\d+$/.test(name) ? `-${name}` : undefined;
  const isMeant = ({ id, hostname }: AgentRow): boolean =>
    hostname.toLowerCase() === name.toLowerCase() || (ending !== undefined && id.endsWith(ending));
  const named = agent.rows().filter(isMeant);
  const [found, ...others] = named.length > 0 ? named : beginningWith(agent.rows(), name);
  if (found !== undefined && others.length === 0) return ok(found);
  if (found !== undefined) {
    const ids = [found, ...others].slice(0, IDS_NAMED).map(({ id }) => id);
    return err({ code: "AGENT_NAME_AMBIGUOUS", name, ids });
  }
  const isId = name.length > ID_LENGTH;
  const some = agent.rows().slice(0, COMPARED);
  const names = some.flatMap(({ id, hostname }) =>
    isId ? [id, hostname] : [hostname, id.replace(/^.*-(?=S\d+$)/, "")],
  );
  return err({ code: "AGENT_NAME_UNKNOWN", name, meant: nearest(name, names) });
}

/** Matches a role that has a framework or settings, or an ancestor of such a role. */
export function roleNamed(state: MasterState, role: string): Result<string, CallError> {
  const problem = checkRole(role);
  if (problem !== undefined) return err({ code: "ROLE_INVALID", role, problem });
  const known = new Set<string>();
  const note = (name: string): void => {
    for (const one of [name, ...ancestorsOf(name)]) known.add(one);
  };
  for (const { name } of state.tables.role.values()) note(name);
  for (const { roles } of state.tables.framework.values()) roles.forEach(note);
  if (known.has(role)) return ok(role);
  return err({ code: "ROLE_NAME_UNKNOWN", name: role, meant: nearest(role, known) });
}

/** One task's resources by kind, counted as the allocator's minimum counts them. */
export function shapeOf(text: string): Result<Quantities, CallError> {
  const parsed = parseResourcesText(text);
  if (!parsed.ok) return err({ code: "SHAPE_UNREADABLE", text, error: parsed.error });
  const shape: Record<string, number> = {};
  for (const resource of parsed.value) {
    if (resource.reservations.length > 0) return err({ code: "SHAPE_RESERVED", text });
    switch (resource.kind) {
      case "SCALAR":
        shape[resource.name] = resource.thousandths;
        break;
      case "RANGES":
        shape[resource.name] = resource.ranges.reduce(
          (sum, [begin, end]) => sum + (end - begin + 1) * 1_000,
          0,
        );
        break;
      case "SET":
        shape[resource.name] = resource.items.length * 1_000;
        break;
      default:
        unreachable(resource);
    }
  }
  return Object.keys(shape).length === 0 ? err({ code: "SHAPE_EMPTY", text }) : ok(shape);
}
