/**
 * Node 26 fails a request with "socket hang up" if its connected socket has unread bytes, which it
 * takes for a stale response. On a new TLS connection, they belong to the handshake.
 */
import type { Duplex } from "node:stream";

/** Node has no option for this check, so its private method is shadowed. */
interface WithHandle {
  readonly _handle?: { hasPendingRead?: () => boolean } | null;
}

/** Call it when an agent hands a new TLS connection to a request. */
export function allowHandshakeBytes<Socket extends Duplex>(socket: Socket & WithHandle): Socket {
  const handle = socket._handle;
  if (handle?.hasPendingRead === undefined) return socket;
  handle.hasPendingRead = () => false;
  // The check must work again when the connection is reused.
  setImmediate(() => delete handle.hasPendingRead);
  return socket;
}
