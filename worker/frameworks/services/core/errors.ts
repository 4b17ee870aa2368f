/** Why the core refuses a command. */

import { describeError, type ErrorOf } from "../../../std/error-table.ts";

const ERRORS = {
  FORBIDDEN: ({ reason }: { reason: string }) => reason,
  LOCKED: ({ deploymentIds }: { deploymentIds: readonly string[] }) =>
    `Deployment ${deploymentIds.join(", ")} is still changing this service. ` +
    "Wait for it, roll it back, or force the change.",
  OVER_SHARE: ({ reason }: { reason: string }) => `${reason}.`,
  TOO_LARGE: "The change touches too many services for one deployment. Split it.",
  SERVICE_NOT_FOUND: ({ id }: { id: string }) => `Service '${id}' does not exist.`,
  DEPLOYMENT_NOT_FOUND: ({ id }: { id: string }) => `Deployment '${id}' is not running.`,
  NO_CANARIES: ({ id }: { id: string }) => `Deployment '${id}' has no canaries to promote.`,
  CANNOT_SHRINK: ({ id }: { id: string }) =>
    `Service '${id}' cannot shrink by this instance: a set gives up its last members, and ` +
    "`everyAgent` follows the agents.",
  VOLUME_CONFLICT: ({ reason }: { reason: string }) => reason,
  CANNOT_ROLL_BACK: ({ reason }: { reason: string }) => `Cannot roll back: ${reason}`,
};

export type CommandError = ErrorOf<typeof ERRORS>;

export const ERROR_STATUS = {
  FORBIDDEN: 403,
  LOCKED: 409,
  OVER_SHARE: 409,
  TOO_LARGE: 413,
  SERVICE_NOT_FOUND: 404,
  DEPLOYMENT_NOT_FOUND: 404,
  NO_CANARIES: 409,
  CANNOT_SHRINK: 422,
  VOLUME_CONFLICT: 409,
  CANNOT_ROLL_BACK: 409,
} as const satisfies Record<CommandError["code"], number>;

export function errorText(error: CommandError): string {
  return describeError(ERRORS, error);
}
