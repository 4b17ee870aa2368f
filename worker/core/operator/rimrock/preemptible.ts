/** The calls that show and set which roles are preemptible, and with what notice. */

import type { CallError } from "../../../api/master-errors.ts";
import { NOTICE_SECONDS_MAX } from "../../../protocol/limits.ts";
import type * as rimrock from "../../../protocol/rimrock/operator.ts";
import { checkRole } from "../../../resources/roles.ts";
import { err, ok, type Result } from "../../../std/result.ts";
import { rescindForGuarantees } from "../../allocator/rescind.ts";
import type { MasterState } from "../../state/state.ts";
import { authorized, carryOut, type Turn } from "../../state/turn.ts";
import { putRole } from "../weights.ts";
import type { RimrockReading } from "./reads.ts";

/** Notices by role; undefined removes the setting. */
type NoticeUpdate = ReadonlyMap<string, number | undefined>;

export function* getPreemptible({ tables }: MasterState): RimrockReading {
  const roles: rimrock.PreemptibleRole[] = [];
  for (const { name: role, noticeMs } of tables.role.values()) {
    if (noticeMs !== undefined) roles.push({ role, notice_seconds: noticeMs / 1_000 });
  }
  yield;
  return ok({ preemptible: { roles } });
}

export function setPreemptible(turn: Turn, { set_preemptible: call }: rimrock.Call): void {
  carryOut(turn, checkNotices(turn, call?.roles ?? []), (update) => {
    for (const [role, noticeMs] of update) putRole(turn.state, role, { noticeMs });
    // A role that may no longer borrow can have been offered a lent guarantee.
    rescindForGuarantees(turn);
  });
}

/** If a role is named twice, the last notice wins. */
function checkNotices(
  turn: Turn,
  given: readonly rimrock.PreemptibleRole[],
): Result<NoticeUpdate, CallError> {
  const update = new Map<string, number | undefined>();
  for (const { role, notice_seconds: seconds } of given) {
    const problem = checkRole(role);
    if (problem !== undefined) return err({ code: "ROLE_INVALID", role, problem });
    if (seconds !== undefined && !(seconds >= 0 && seconds <= NOTICE_SECONDS_MAX))
      return err({ code: "NOTICE_INVALID", role, seconds, most: NOTICE_SECONDS_MAX });
    // `abs` normalizes -0.
    update.set(role, seconds === undefined ? undefined : Math.abs(Math.round(seconds * 1_000)));
  }
  return authorized(turn, { type: "UPDATE_PRIORITIES", roles: [...update.keys()] }, update);
}
