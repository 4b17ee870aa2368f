/** A team's settings as people type them. The SDK checks the values' ranges. */
import type { Amounts } from "../../protocol/records/records.ts";
import type { TeamChanges, TeamSettings } from "../../sdk/teams.ts";
import { DURATION_FORM, parseDurationMs } from "../../std/duration.ts";
import { err, ok, type Result } from "../../std/result.ts";
import { parseAmounts } from "./roles.ts";

export type TeamDraft = Readonly<
  Record<"weight" | "guarantee" | "limit" | "personLimit" | "priority" | "notice", string>
>;

export function teamDraft(settings: TeamSettings): TeamDraft {
  return {
    weight: String(settings.weight),
    guarantee: amountsText(settings.guarantee),
    limit: amountsText(settings.limit),
    personLimit: amountsText(settings.personLimit),
    priority: String(settings.priority),
    notice: settings.noticeSeconds === null ? "" : `${settings.noticeSeconds}s`,
  };
}

/** Never rounds, so that saving one field leaves the others as they are. */
function amountsText(amounts: Amounts): string {
  const size = (mb: number): string => (mb % 1024 === 0 ? `${mb / 1024}GB` : `${mb}`);
  return Object.entries(amounts)
    .map(([name, amount]) => `${name}=${name === "mem" || name === "disk" ? size(amount) : amount}`)
    .join(" ");
}

/** An empty field stands for the default. */
export function parseTeamDraft(
  draft: TeamDraft,
  { lends }: Pick<TeamSettings, "lends">,
): Result<TeamSettings, string> {
  const [guarantee, limit] = [parseAmounts(draft.guarantee), parseAmounts(draft.limit)];
  const personLimit = parseAmounts(draft.personLimit);
  const [weight, priority] = [Number(draft.weight.trim() || 1), Number(draft.priority)];
  const notice = draft.notice.trim() === "" ? undefined : parseDurationMs(draft.notice.trim());
  if (!guarantee.ok) return guarantee;
  if (!limit.ok) return limit;
  if (!personLimit.ok) return personLimit;
  if (Number.isNaN(weight)) return err("Weight must be a number.");
  if (Number.isNaN(priority)) return err("Priority must be a whole number.");
  if (notice?.ok === false) return err(`Enter the preemption notice as ${DURATION_FORM}.`);
  return ok({
    weight,
    guarantee: guarantee.value,
    lends: lends && Object.values(guarantee.value).some(Boolean),
    limit: limit.value,
    personLimit: personLimit.value,
    priority,
    noticeSeconds: notice ? notice.value / 1_000 : null,
  });
}

/** The SDK keeps a resource that a change does not name, so a deleted one must become null. */
export function changesTo(to: TeamSettings, from: TeamSettings): TeamChanges {
  const replaced = (old: Amounts, wanted: Amounts): Readonly<Record<string, number | null>> => ({
    ...Object.fromEntries(Object.keys(old).map((name) => [name, null])),
    ...wanted,
  });
  return {
    ...to,
    // The SDK rejects "not preemptible" for a subteam whose parent is preemptible.
    noticeSeconds: to.noticeSeconds === from.noticeSeconds ? undefined : to.noticeSeconds,
    guarantee: replaced(from.guarantee, to.guarantee),
    limit: replaced(from.limit, to.limit),
    personLimit: replaced(from.personLimit, to.personLimit),
  };
}
