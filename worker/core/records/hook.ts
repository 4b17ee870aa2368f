/** A webhook's row as a record, and the events of its changes. */
import type { EventBody } from "../../protocol/records/events.ts";
import type { HookRecord } from "../../protocol/records/hooks.ts";
import { timeOf } from "../../protocol/records/records.ts";
import { defined } from "../../std/assert.ts";
import { type HookRow, hookExpiresMs } from "../state/hook-rows.ts";
import type { TableChange } from "./turn-view.ts";

export function hookRecord(row: HookRow): HookRecord {
  const { name, origin, format, filter, createdMs, owner, disabled } = row;
  const expiresMs = hookExpiresMs(row);
  return {
    name,
    origin,
    format,
    ...filter,
    created: timeOf(createdMs),
    owner: owner?.value,
    cluster_owned: owner?.proof?.type === "ROOT" || undefined,
    expires: expiresMs === undefined ? undefined : timeOf(expiresMs),
    disabled: disabled && { since: timeOf(disabled.sinceMs), reason: disabled.reason },
  };
}

export function hookEvents({ before, after }: TableChange<"hook">): readonly EventBody[] {
  const hook = hookRecord(defined(after ?? before, "a change has a row"));
  if (!after) return [{ type: "hook.removed", hook }];
  const events: EventBody[] = before ? [] : [{ type: "hook.added", hook }];
  if (before && !before.disabled !== !after.disabled)
    events.push({ type: after.disabled ? "hook.disabled" : "hook.enabled", hook });
  const wasWarned = before?.isExpiring && hookExpiresMs(before) === hookExpiresMs(after);
  if (after.isExpiring && !after.disabled && !wasWarned)
    events.push({ type: "hook.expiring", hook });
  return events;
}
