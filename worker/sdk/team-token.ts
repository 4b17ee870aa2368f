/** A token for a colleague who works in one team. */

import type * as rimrock from "../protocol/rimrock/operator.ts";
import { shellLine } from "../std/shell-words.ts";
import { SchedulerError } from "./error.ts";
import { fail } from "./operation.ts";
import type { Operator } from "./operator.ts";

/** As for the other tokens of people. */
const LIFETIME_SECONDS = 90 * 86_400;

export interface TeamTerms
  extends Pick<rimrock.CreateToken, "principal" | "description" | "lifetime_seconds"> {
  /** The team's role. */
  readonly team: string;
  /** The cluster's URL, as the colleague reaches it. */
  readonly url: string;
}

export type TeamToken = Awaited<ReturnType<Operator["tokens"]["create"]>> & {
  /** The shell command that logs the colleague in. It contains the token. */
  readonly login: string;
  /** Set if the cluster does not keep teams apart. */
  readonly warning: string | undefined;
};

/**
 * Creates a token that can run work in the team's role only. Its principal is by default the team,
 * so that colleagues share their services. Throws a `SchedulerError`.
 */
export async function createTeamToken(
  operator: Operator,
  { team, url, principal = team, description, lifetime_seconds = LIFETIME_SECONDS }: TeamTerms,
): Promise<TeamToken> {
  if (!/^[^\s*%,]+$/.test(team))
    throw new SchedulerError("INVALID_CALL", `specify one team, such as physics, not "${team}"`);
  // This comes first, so that its failure cannot lose a token that exists.
  const [{ mode }, { tokens = [] }] = await Promise.all([
    operator.isolation.get(),
    operator.tokens.list(),
  ]);
  // A principal owns its work, whichever of its tokens has started that.
  const other = tokens.find(
    (it) => it.principal === principal && (it.kind !== "framework" || it.roles?.join() !== team),
  );
  if (other)
    fail(
      `the user ${principal} already has the token ${other.id} with different rights; choose another name for the user`,
    );
  const terms = { kind: "framework", principal, roles: [team], description, lifetime_seconds };
  const created = await operator.tokens.create(terms);
  return {
    ...created,
    // `echo` is built into shells, so the token does not show in the list of processes.
    login: `echo ${created.token} | ${shellLine(["rimrock", "login", url])}`,
    warning:
      mode === "strict"
        ? undefined
        : "Isolation is not strict, so this token can run tasks as root on every machine, and " +
          "reach other teams' data there. To prevent that, run: rimrock isolation set strict",
  };
}
