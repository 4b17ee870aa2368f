/**
 * Bounds what waits in a socket. The platform buffers without limit and does not report how much,
 * so the relay sends a random text now and then, which only an agent that reads can return.
 */
import { type Line, RECEIPT, TERMS_ID } from "../protocol/link/frames.ts";
import { utf8Length } from "../protocol/wire/utf8.ts";

const ASK_AFTER_BYTES = 1024 * 1024;
/** More than a full batch of commands, which may be sent while a receipt is on its way. */
const UNREAD_BYTES_MAX = 12 * 1024 * 1024;
/** Roughly what the platform needs to queue a line of any length. */
const LINE_BYTES = 100;

export interface Unread {
  /** Sent since the last receipt, or the request for one. */
  bytes: number;
  /** The text that the agent has yet to return. */
  awaited: string | undefined;
}

export function nothingUnread(): Unread {
  return { bytes: 0, awaited: undefined };
}

/** Counts a line. Returns the request for a receipt, if one must go before it. */
export function countLine(unread: Unread, { body }: Line, uuid: () => string): Line | undefined {
  unread.bytes += utf8Length(body) + LINE_BYTES;
  if (unread.awaited !== undefined || unread.bytes < ASK_AFTER_BYTES) return undefined;
  // This line does not count, so that no single answer closes a socket.
  unread.bytes = 0;
  unread.awaited = JSON.stringify(uuid());
  return { id: TERMS_ID, head: RECEIPT, body: unread.awaited };
}

export function isTooMuch({ bytes }: Unread): boolean {
  return bytes > UNREAD_BYTES_MAX;
}
