/** A demand command runs inside another service, so saving one takes the right to exec there. */

import { isAuthorized } from "../../../../api/authorizer.ts";
import type { Identity } from "../../../../api/identity.ts";
import { instancesOf, type RunSpec } from "../../../../protocol/services/run-spec.ts";
import { isSameJson } from "../../../../std/plain-json.ts";
import { maySee, type Owned } from "../../../core/rights.ts";
import { sourceIdOf } from "../../model/pool.ts";
import type { CommandError } from "../errors.ts";
import type { Definition } from "../rows.ts";
import { ownedOf } from "../selectors.ts";
import type { State } from "../state.ts";

/** `specs`: all definitions of the change, which may create the source too. */
export function demandRefusal(
  state: State,
  caller: Identity,
  { spec, specs }: { readonly spec: RunSpec; readonly specs: readonly RunSpec[] },
): CommandError | undefined {
  const id = sourceIdOf(spec);
  const before = state.services.get(spec.id);
  if (id === undefined || keepsGrant(before, spec)) return undefined;
  const stored = state.services.get(id);
  const sent = specs.find((it) => it.id === id);
  const source = sent ? ownedAfter(stored, sent, caller) : stored && ownedOf(stored);
  if (source === undefined || !maySee(caller, source))
    return { code: "NO_DEMAND_SOURCE", id: spec.id, sourceId: id };
  const owner = sent ? caller.value : stored?.author.value;
  const user = source.user ?? "";
  const mayExec = isAuthorized(caller, { type: "LAUNCH_NESTED_CONTAINER_SESSION", owner, user });
  // An operator who restarts a tenant's pool must not thereby run its command in another's service.
  const isTenants = before?.author.kind === "framework" || before?.author.actsForTenant;
  if (mayExec && !(isTenants && before?.owner !== source.owner)) return undefined;
  const reason = mayExec
    ? `${spec.id} belongs to a tenant, so its demand command can only run in a service of the same owner.`
    : `Not authorized to run the demand command of ${spec.id} in ${id}; it needs the same permission as 'rimrock exec'.`;
  return { code: "FORBIDDEN", reason };
}

/** What the source is like when the command is authorized. It runs only while that holds. */
export function demandGrantOf(
  state: State,
  caller: Pick<Identity, "value">,
  { spec, specs }: { readonly spec: RunSpec; readonly specs: readonly RunSpec[] },
): Owned | undefined {
  const id = sourceIdOf(spec);
  const before = state.services.get(spec.id);
  if (id === undefined) return undefined;
  if (keepsGrant(before, spec)) return before?.demandGrant;
  const stored = state.services.get(id);
  const sent = specs.find((it) => it.id === id);
  return sent ? ownedAfter(stored, sent, caller) : stored && ownedOf(stored);
}

/** A pool can be stopped whatever has become of its source. */
function keepsGrant(before: Definition | undefined, spec: RunSpec): boolean {
  const demandOf = (it: RunSpec | undefined) => it?.rimrock.pool?.demand;
  return instancesOf(spec) === 0 && isSameJson(demandOf(before?.spec), demandOf(spec));
}

function ownedAfter(
  stored: Definition | undefined,
  spec: RunSpec,
  caller: Pick<Identity, "value">,
): Owned {
  return ownedOf({ spec, owner: stored ? stored.owner : caller.value });
}
