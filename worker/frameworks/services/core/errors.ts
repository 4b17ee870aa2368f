/** Why the core refuses a command. */

import { roleDeniedText } from "../../../protocol/known-messages.ts";
import { describeError, type ErrorOf } from "../../../std/error-table.ts";

const ERRORS = {
  FORBIDDEN: ({ reason }: { reason: string }) => reason,
  ROLE_DENIED: ({ role }: { role: string }) => roleDeniedText(role),
  NESTED_VOLUME: ({ reason }: { reason: string }) => reason,
  LOCKED: ({ deploymentIds }: { deploymentIds: readonly string[] }) =>
    `Deployment ${deploymentIds.join(", ")} is still in progress for this service. ` +
    "Wait for it ('rimrock service wait'), cancel it ('rimrock service cancel'), or override it with --force (API: force=true).",
  TRANSFER_LOCKED: ({ id }: { id: string }) =>
    `A deployment of ${id} is in progress. Transfer it when that has ended.`,
  OVER_SHARE: ({ reason }: { reason: string }) => `${reason}.`,
  TOO_LARGE:
    "The change affects too many services for one deployment. Deploy them in smaller batches.",
  SERVICE_NOT_FOUND: ({ id }: { id: string }) => `Service '${id}' does not exist.`,
  DEPLOYMENT_NOT_FOUND: ({ id }: { id: string }) => `Deployment '${id}' is not in progress.`,
  NO_CANARIES: ({ id }: { id: string }) => `Deployment '${id}' has no canary instances to promote.`,
  CANNOT_SHRINK: ({ id }: { id: string }) =>
    `Service '${id}' cannot be scaled down by removing this instance: a set removes its highest-numbered members first, and ` +
    "an `everyAgent` service always has one instance per agent. An autoscaled service sets its own count.",
  NO_DEMAND_SOURCE: ({ id, sourceId }: { id: string; sourceId: string }) =>
    `The demand command of '${id}' runs in service '${sourceId}', which does not exist. ` +
    "Deploy that service first, or in the same file.",
  DEMAND_NOT_TAKEN: ({ id, reason }: { id: string; reason: string }) =>
    `Cannot set the demand of service '${id}': ${reason}.`,
  VOLUME_CONFLICT: ({ reason }: { reason: string }) => reason,
  CANNOT_ROLL_BACK: ({ reason }: { reason: string }) => `Cannot roll back: ${reason}`,
};

export type CommandError = ErrorOf<typeof ERRORS>;

export const ERROR_STATUS = {
  FORBIDDEN: 403,
  ROLE_DENIED: 403,
  NESTED_VOLUME: 403,
  LOCKED: 409,
  TRANSFER_LOCKED: 409,
  OVER_SHARE: 409,
  TOO_LARGE: 413,
  SERVICE_NOT_FOUND: 404,
  DEPLOYMENT_NOT_FOUND: 404,
  NO_CANARIES: 409,
  CANNOT_SHRINK: 422,
  NO_DEMAND_SOURCE: 422,
  DEMAND_NOT_TAKEN: 409,
  VOLUME_CONFLICT: 409,
  CANNOT_ROLL_BACK: 409,
} as const satisfies Record<CommandError["code"], number>;

export function errorText(error: CommandError): string {
  return describeError(ERRORS, error);
}
