/** Short names of services: `db` for `/shop/db`. */

import type { ListedService } from "../../../../worker/protocol/services/answers.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import { fail } from "../command.ts";
import { allPages } from "../list/pages.ts";
import { lastOf } from "./names.ts";

/**
 * The ID of the only service with this short name. A word that is the whole name of a service or a
 * group, or of nothing, stays as it is. Commands that delete must not call this.
 */
export async function serviceIdOf(operator: Operator, word: string): Promise<string> {
  if (!/^[a-z\d][a-z\d.-]*$/.test(word)) return word;
  const ids = await idsOf(operator, { text: word });
  if (ids.some((id) => `${id}/`.startsWith(`/${word}/`))) return word;
  const [only = word, ...others] = ids.filter((id) => id.endsWith(`/${word}`));
  if (others.length === 0) return only;
  const list = lastOf([only, ...others], 10);
  return fail(`"${word}" matches ${others.length + 1} services; specify one of: ${list}`);
}

export function serviceIdsOf(operator: Operator, words: readonly string[]): Promise<string[]> {
  return Promise.all(words.map((word) => serviceIdOf(operator, word)));
}

/** The services below a group, such as a Compose project. Empty if `word` names no group. */
export async function servicesInGroup(
  operator: Operator,
  word: string,
): Promise<readonly string[]> {
  const group = `/${word}/`.replace(/\/+/g, "/");
  return group === "/"
    ? []
    : (await idsOf(operator, { group })).filter((id) => id.startsWith(group));
}

async function idsOf({ services }: Operator, filter: { text?: string; group?: string }) {
  const all = await allPages<"services", ListedService>("services", (page) =>
    services.list({ ...filter, ...page }),
  );
  return all.map(({ id }) => id);
}
