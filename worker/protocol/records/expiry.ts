/** The warnings before a token expires, in the same words for events and `rimrock status`. */
import type { Time } from "./records.ts";

export const EXPIRY_WARNING_MS = 14 * 86_400_000;

export interface ExpiringToken {
  readonly id: string;
  readonly kind: string;
  readonly principal: string;
  readonly description?: string | undefined;
  readonly expires: Time;
}

/** When the warning begins. A token that was made for two weeks or less is meant to expire. */
export function tokenWarningMs(token: {
  readonly createdMs: number;
  readonly expiresMs?: number | undefined;
}): number | undefined {
  const warningMs = (token.expiresMs ?? 0) - EXPIRY_WARNING_MS;
  return warningMs > token.createdMs ? warningMs : undefined;
}

export function tokenLabel(token: Omit<ExpiringToken, "expires">): string {
  const { id, kind, principal, description } = token;
  return `The ${kind} token ${id} of ${principal}${description ? ` (${description})` : ""}`;
}

export const TOKEN_ADVICE =
  "Create a new one with `rimrock token create`, switch to it, and revoke this one";
export const HOOK_ADVICE =
  "If its receiver may see what you see, take it over with a newer token or as the administrator";

export function takeOverCommand(hook: string): readonly string[] {
  return ["hook", "enable", hook, "--take-over"];
}
