/** How a machine's key appears in the link: what it signs, and which sessions belong to it. */
import type { SessionId } from "../ids.ts";

/** The prefix keeps the signature from meaning anything in another protocol. */
export function textToSign(challenge: string): string {
  return `rimrock-agent-login:${challenge}`;
}

/**
 * A session as master and relays know it: prefixed with the verified key, if there is one. So every
 * comparison of sessions also compares keys. `chosen` must not contain a slash.
 */
export function sessionUnder(keyId: string | undefined, chosen: string): SessionId {
  // The cast brands an id from the wire. `join` makes a flat string.
  return (keyId === undefined ? chosen : [keyId, chosen].join("/")) as SessionId;
}

/** Undefined for the session of an agent without credentials. */
export function keyOfSession(sessionId: string): string | undefined {
  const slash = sessionId.indexOf("/");
  return slash === -1 ? undefined : sessionId.slice(0, slash);
}
