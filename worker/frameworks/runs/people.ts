/** The people of each role as a caller may see them, and the texts about their limit. */

import { sightOf } from "../../api/authorizer.ts";
import type { Identity } from "../../api/identity.ts";
import { isRoleSeen } from "../../api/rights/seen-roles.ts";
import type { PeopleFilter, RunPeople, RunPerson } from "../../protocol/runs/runs.ts";
import { unreachable } from "../../std/assert.ts";
import { groupBy } from "../../std/groups.ts";
import { formatResource } from "../../std/readable.ts";
import { maySee } from "../core/rights.ts";
import { newPerson, type Person, personKey } from "./core/people.ts";
import type { OverLimit } from "./core/person-limits.ts";
import type { State } from "./core/state.ts";

export function listPeople(
  state: State,
  caller: Identity,
  { role: only, nowMs }: PeopleFilter & { readonly nowMs: number },
): RunPeople {
  const { people, pastUse, personLimits } = state;
  const { halfLifeSeconds } = pastUse;
  const waiting = new Map<string, number>();
  for (const run of state.runs.values()) {
    if (run.endedMs !== undefined) continue;
    waiting.set(personKey(run), (waiting.get(personKey(run)) ?? 0) + state.wantedCount(run));
  }
  const isActive = ({ key, use }: Person): boolean => use > 0 || Boolean(waiting.get(key));
  const pastOf = ({ key }: Person): number => Math.round(pastUse.averageOf(key, nowMs)) / 1_000;
  const idle = pastUse
    .remembered()
    .map(newPerson)
    .filter((it) => people.get(it.key) === undefined && pastOf(it) > 0);
  const all = [...people.values(), ...idle]
    .filter(({ role }) => role === (only ?? role))
    .sort((a, b) => (a.key < b.key ? -1 : 1));
  const listed = [...groupBy(all, ({ role }) => role).values()].flatMap((team) => {
    const active = team.filter(isActive);
    const due = Math.round(active.reduce((sum, { use }) => sum + use, 0) / active.length) / 1_000;
    // The due would reveal what the hidden people use.
    const showsDue = active.every((it) => maySee(caller, it));
    return team
      .filter((it) => maySee(caller, it))
      .map(
        (it): RunPerson => ({
          role: it.role,
          owner: it.owner,
          user: it.user,
          use: it.use / 1_000,
          due: showsDue ? (isActive(it) ? due : 0) : undefined,
          pastUse: halfLifeSeconds === undefined ? undefined : pastOf(it),
          resources: Object.fromEntries(Array.from(it.amounts, ([name, n]) => [name, n / 1_000])),
          limit: isRoleSeen(sightOf(caller), it.role) ? personLimits.of(it.role) : undefined,
          waiting: waiting.get(it.key) ?? 0,
        }),
      );
  });
  return { people: listed, halfLifeSeconds };
}

export function overLimitText(role: string, over: OverLimit): string {
  const amount = (value: number): string => `${over.name}:${value}`;
  const limit = `the limit of ${amount(over.limit)} for each person in the team '${role}'`;
  const each = `its team's limit of ${formatResource(over.name, over.limit)} per person`;
  switch (over.type) {
    case "TOO_LARGE":
      return (
        `It needs more than ${each}; ask for less, or raise the limit. ` +
        `The run cannot start: it needs ${amount(over.needed)} at once, more than ${limit}. ` +
        "Submit a smaller run, or ask an operator to raise the limit with `rimrock team set TEAM --person-limit KIND=AMOUNT`."
      );
    case "AT_LIMIT":
      return (
        `Its owner is at ${each}; it starts when their other runs end. ` +
        `Waiting at ${limit}: this person uses ${amount(over.used)}, and the run needs ${amount(over.needed)} more.`
      );
    case "BEHIND":
      return `Queued behind run ${over.runId} of the same person, which is waiting at ${limit}.`;
    case "BEHIND_FIRST":
      return `Queued behind run ${over.runId} of the same person, which is waiting for resources and needs the rest of ${limit}.`;
    case "BEHIND_PREEMPTION":
      return `Queued behind run ${over.runId} of the same person, which is preempting tasks and needs the rest of ${limit}.`;
    default:
      return unreachable(over);
  }
}
