/** The table of offer operations that convert resources. */
import type * as mesos from "../protocol/v1/mesos.ts";
import { parseResources } from "../resources/parse.ts";
import { createDisk, destroyDisk } from "./disks.ts";
import type { OperationModule, OperationType } from "./operation.ts";
import type { OperationError } from "./operation-error.ts";
import { reserve, unreserve } from "./reservations.ts";
import { create, destroy, growVolume, shrinkVolume } from "./volumes.ts";

export const operations: { readonly [T in OperationType]: OperationModule } = {
  RESERVE: reserve,
  UNRESERVE: unreserve,
  CREATE: create,
  DESTROY: destroy,
  GROW_VOLUME: growVolume,
  SHRINK_VOLUME: shrinkVolume,
  CREATE_DISK: createDisk,
  DESTROY_DISK: destroyDisk,
};

/** The checks that depend on neither the requester nor the agent. */
export function checkForm(
  type: OperationType,
  operation: mesos.OfferOperation,
): OperationError | undefined {
  const named = operations[type].named(operation);
  if (named === undefined) return { code: "PART_MISSING", part: type.toLowerCase() };
  const parsed = parseResources(named);
  return parsed.ok ? undefined : { code: "RESOURCE_INVALID", error: parsed.error };
}
