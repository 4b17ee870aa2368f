/** Marathon's answers. Every error is a JSON object with a `message`. */

import type { Refusal } from "../../task/refusal.ts";
import { type CommandError, ERROR_STATUS, errorText } from "../core/errors.ts";
import { bodyOf, piecesOf } from "./lazy-json.ts";

/** The placeholder is part of Marathon's sentence. */
export const LOCKED =
  "App is locked by one or more deployments. Override with the option '?force=true'. " +
  "View details at '/v2/deployments/<DEPLOYMENT_ID>'.";

export function json(value: unknown, status = 200, headers: Record<string, string> = {}): Response {
  return new Response(bodyOf(piecesOf(value)), {
    status,
    headers: { "Content-Type": "application/json", ...headers },
  });
}

export function empty(status: number, headers: Record<string, string> = {}): Response {
  return new Response(null, { status, headers });
}

export function failure(status: number, message: string): Response {
  return json({ message }, status);
}

export function notFound(
  kind: "App" | "Pod" | "Group" | "Task",
  id: string,
  version?: string,
): Response {
  return failure(404, `${kind} '${id}' does not exist${version ? ` in version ${version}` : ""}`);
}

export function refusal({ status, message, details }: Refusal): Response {
  return json({ message, ...(details.length > 0 && { details }) }, status);
}

export function commandFailure(error: CommandError): Response {
  if (error.code === "LOCKED")
    return json({ message: LOCKED, deployments: error.deploymentIds.map((id) => ({ id })) }, 409);
  if (error.code === "DEPLOYMENT_NOT_FOUND")
    return failure(404, `DeploymentPlan ${error.id} does not exist`);
  return failure(ERROR_STATUS[error.code], errorText(error));
}
