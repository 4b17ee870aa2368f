import type { ClientRequest } from "node:http";

/**
 * Whether the peer closed a reused connection without responding, as it may with any idle one. A
 * request that may arrive twice is then sent again. Each attempt uses up one idle connection.
 */
export function wasStale(request: ClientRequest, { code }: NodeJS.ErrnoException): boolean {
  const hasResponse = "res" in request && request.res !== null;
  return request.reusedSocket && !hasResponse && (code === "ECONNRESET" || code === "EPIPE");
}
