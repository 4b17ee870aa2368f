import type { ServerResponse } from "node:http";

/**
 * Writes `piece` as an HTTP chunk of its own, because some Mesos clients parse each chunk as one
 * record. Returns false if the caller should wait for "drain".
 *
 * Newer versions of Node merge the writes of a corked response into one chunk, and Node 26 corks
 * a response by itself unless its socket is corked. The chunks of one tick still share a packet.
 */
export function writeChunk(response: ServerResponse, piece: Uint8Array | string): boolean {
  const { socket } = response;
  if (socket?.writableCorked === 0) {
    socket.cork();
    process.nextTick(() => socket.uncork());
  }
  return response.write(piece);
}
