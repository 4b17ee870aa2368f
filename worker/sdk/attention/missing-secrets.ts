/** Jobs and runs that lack one secret have one line. The caller already sees each of them. */

import { missingSecretOf } from "../../protocol/known-messages.ts";
import { someOf } from "../../protocol/services/problems.ts";
import { formatCount } from "../../std/readable.ts";
import { type Concern, concern } from "./concerns.ts";

export function secretOf({ kind, why }: Concern): ReturnType<typeof missingSecretOf> {
  return kind === "job.failed" || kind === "run.failing" ? missingSecretOf(why) : undefined;
}

/** Each group takes the place of its first member. */
export function groupedBySecret(concerns: readonly Concern[]): Concern[] {
  const secrets = concerns.map(secretOf);
  return concerns.flatMap((first, at): Concern | [] => {
    const secret = secrets[at];
    const group = secret ? concerns.filter((_, other) => secrets[other]?.text === secret.text) : [];
    if (secret === undefined || group.length < 2) return first;
    if (group[0] !== first) return [];
    const work = ["job", "run"].flatMap((noun) => {
      const count = group.filter(({ about }) => about.kind === noun).length;
      return count > 0 ? formatCount(count, noun) : [];
    });
    const ids = someOf(group.flatMap(({ about }) => ("id" in about ? about.id : [])));
    const facts = { work: work.join(" and "), name: secret.name, ids };
    const [since] = group.map((it) => it.since).sort();
    const { about, isTaskMessage } = first;
    return concern("jobs.secret", facts, { why: secret.text, since, about, isTaskMessage });
  });
}
