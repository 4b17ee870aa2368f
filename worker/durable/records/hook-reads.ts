/** The queries about webhooks. */
import { hookErrors } from "../../api/hook-errors.ts";
import type { Checked } from "../../api/request.ts";
import { hookRecord } from "../../core/records/hook.ts";
import type { SealedHook } from "../../hooks/target.ts";
import type { HookList, ListedHook } from "../../protocol/records/hooks.ts";
import { err, ok } from "../../std/result.ts";
import type { QueryContext } from "./query.ts";

export function listHooks({ followers, log }: QueryContext): Checked<HookList> {
  const hooks = followers.hooks.feeds.map(({ row, progress }): ListedHook => {
    const { number, failure, delivered, last_delivered, gaps, rejected, owesGap } = progress;
    const behind = log.last - number + (owesGap ? 1 : 0);
    const hook = { ...hookRecord(row), delivered, last_delivered, gaps, rejected, behind };
    return row.disabled
      ? { ...hook, state: "DISABLED" }
      : { ...hook, state: failure ? "FAILING" : "ACTIVE", failure };
  });
  return ok({ hooks: hooks.sort((a, b) => (a.name < b.name ? -1 : 1)) });
}

/** Only for the edge, which sends test messages: no endpoint returns this answer. */
export function sealedHook({ state }: QueryContext, name: string): Checked<SealedHook> {
  const row = state.tables.hook.get(name);
  return row ? ok({ name, sealed: row.sealed }) : err(hookErrors.HOOK_NOT_FOUND());
}
