/** The address variables for a task that names services in `RIMROCK_SERVICES`. */

import { addressVariablesOf, dnsLabelOf } from "../../worker/protocol/services/endpoints.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import type { Find } from "./zone.ts";

/** The agent's copy of the endpoints may lack an instance that has just become ready. */
const ATTEMPTS = 12;
const PAUSE_MS = 250;
const SERVICES_MAX = 20;

type Variables = Record<string, string>;

/** `list`: IDs, separated by commas or spaces. The error is a sentence for the task's status. */
export async function serviceVariables(
  list: string,
  find: Find,
): Promise<Result<Variables, string>> {
  const ids = new Set((list.match(/[^\s,]+/g) ?? []).map((id) => id.replace(/^\/?/, "/")));
  if (ids.size > SERVICES_MAX)
    return err(`RIMROCK_SERVICES can name at most ${SERVICES_MAX} services`);
  const all: Variables = {};
  for (const id of ids) {
    const own = await variablesOf(id, find);
    if (!own.ok) return err(`RIMROCK_SERVICES names ${id}, ${own.error}`);
    const repeated = Object.keys(own.value).find((name) => name in all);
    if (repeated) return err(`two services in RIMROCK_SERVICES would set ${repeated}; remove one`);
    Object.assign(all, own.value);
  }
  return ok(all);
}

async function variablesOf(id: string, find: Find): Promise<Result<Variables, string>> {
  for (let attempt = 1; ; attempt++) {
    const found = await find(dnsLabelOf(id), (it) => it.id === id);
    if (!found.ok) return err(`whose address the agent cannot read: ${found.error}`);
    const service = found.value?.id === id ? found.value : undefined;
    const [instance] =
      service?.instances.toSorted((a, b) => (a.member ?? 0) - (b.member ?? 0)) ?? [];
    if (service && instance) return ok(addressVariablesOf(service, instance));
    if (attempt === ATTEMPTS)
      return err(
        service
          ? `which has no ready instance; see 'rimrock service show ${id}'`
          : "which is not a service; see 'rimrock service list'",
      );
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
}
