/** A webhook's row as a record, and the events of its changes. */
import type { EventBody } from "../../protocol/records/events.ts";
import type { HookRecord } from "../../protocol/records/hooks.ts";
import { timeOf } from "../../protocol/records/records.ts";
import { defined } from "../../std/assert.ts";
import type { HookRow } from "../state/hook-rows.ts";
import type { TableChange } from "./turn-view.ts";

export function hookRecord({
  name,
  origin,
  format,
  filter,
  createdMs,
  owner,
  disabled,
}: HookRow): HookRecord {
  return {
    name,
    origin,
    format,
    ...filter,
    created: timeOf(createdMs),
    owner: owner?.value,
    disabled: disabled && { since: timeOf(disabled.sinceMs), reason: disabled.reason },
  };
}

export function hookEvents({ before, after }: TableChange<"hook">): readonly EventBody[] {
  const hook = hookRecord(defined(after ?? before, "a change has a row"));
  if (!before || !after) return [{ type: after ? "hook.added" : "hook.removed", hook }];
  if (!before.disabled === !after.disabled) return [];
  return [{ type: after.disabled ? "hook.disabled" : "hook.enabled", hook }];
}
