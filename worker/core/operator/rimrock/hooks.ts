/** The calls that add, remove, enable and disable webhooks. URLs arrive checked and sealed. */
import type { CallError } from "../../../api/master-errors.ts";
import { typesMatching } from "../../../protocol/records/event-filter.ts";
import { ALERTS, eventTypes } from "../../../protocol/records/events.ts";
import { HOOK_NAME, type HookFilter, hookFormats } from "../../../protocol/records/hooks.ts";
import type * as rimrock from "../../../protocol/rimrock/operator.ts";
import { quoted } from "../../../protocol/wire/decode-error.ts";
import { checkRole } from "../../../resources/roles.ts";
import { nearest } from "../../../std/nearest.ts";
import { err, ok, type Result } from "../../../std/result.ts";
import { ownerOf } from "../../access/hooks.ts";
import type { HookRow } from "../../state/hook-rows.ts";
import { newSeq } from "../../state/state.ts";
import { carryOut, type Turn } from "../../state/turn.ts";

export const HOOKS_MAX = 50;
const FILTER_LENGTH = 256;

export function addHook(turn: Turn, { add_hook: asked }: rimrock.Call): void {
  const { name = "", origin = "", sealed = "", format, types, ...concerns } = asked ?? {};
  const filter = { types: [...new Set(types)], ...concerns };
  const { state, nowMs } = turn;
  carryOut(turn, checkNew(turn, name, filter), () =>
    state.tables.hook.put({
      seq: newSeq(state),
      name,
      origin,
      sealed,
      format: hookFormats.find((known) => known === format),
      filter,
      createdMs: nowMs,
      owner: callerAsOwner(turn),
    }),
  );
}

export function removeHook(turn: Turn, call: rimrock.Call): void {
  carryOut(turn, namedHook(turn, call), ({ name }) => turn.state.tables.hook.delete(name));
}

/** By default a valid owner stays, so that its receiver does not gain the caller's wider view. */
export function enableHook(turn: Turn, call: rimrock.Call): void {
  const { state, nowMs } = turn;
  carryOut(turn, namedHook(turn, call), ({ disabled: _, ...row }) =>
    state.tables.hook.put(
      ownerOf(state, row, nowMs) && !call.hook?.take_over
        ? row
        : { ...row, owner: callerAsOwner(turn), isExpiring: undefined },
    ),
  );
}

export function disableHook(turn: Turn, call: rimrock.Call): void {
  const disabled = {
    sinceMs: turn.nowMs,
    reason: `requested by ${turn.principal.value ?? "an operator"}`,
  };
  carryOut(turn, namedHook(turn, call), (row) => turn.state.tables.hook.put({ disabled, ...row }));
}

function namedHook({ state }: Turn, { hook }: rimrock.Call): Result<HookRow, CallError> {
  const row = state.tables.hook.get(hook?.name ?? "");
  return row === undefined ? err({ code: "HOOK_NOT_FOUND" }) : ok(row);
}

function callerAsOwner({ principal: { value, kind, proof } }: Turn): HookRow["owner"] {
  return proof === undefined ? {} : { value, kind, proof };
}

function checkNew({ state }: Turn, name: string, filter: HookFilter): Result<undefined, CallError> {
  const { hook } = state.tables;
  const problem = HOOK_NAME.test(name)
    ? filterProblem(filter)
    : "A webhook name must have 1 to 64 letters, digits, '_', '.' or '-'.";
  if (problem !== undefined) return err({ code: "HOOK_INVALID", problem });
  if (hook.has(name)) return err({ code: "HOOK_EXISTS", name });
  return hook.size < HOOKS_MAX ? ok(undefined) : err({ code: "TOO_MANY_HOOKS", most: HOOKS_MAX });
}

function filterProblem({ types, ...concerns }: HookFilter): string | undefined {
  if (types.length === 0)
    return (
      "List the event types in 'types', such as task.failed, agent (all agent events), or * (all " +
      "events)."
    );
  const unknown = types.find((type) => typesMatching(type).length === 0);
  if (unknown !== undefined) {
    const meant = nearest(quoted(unknown), [ALERTS, ...eventTypes]);
    const advice = meant ? `Did you mean ${meant}?` : `Valid types: ${eventTypes.join(", ")}.`;
    return `'${quoted(unknown)}' is not an event type. ${advice}`;
  }
  for (const [field, text] of Object.entries(concerns)) {
    if (text === "" || (text?.length ?? 0) > FILTER_LENGTH)
      return `The webhook's ${field} filter must have 1 to ${FILTER_LENGTH} characters.`;
  }
  const problem = concerns.role && checkRole(concerns.role);
  return problem && `The role is not valid: ${problem}.`;
}
