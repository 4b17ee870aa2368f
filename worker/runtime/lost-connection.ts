/** A Worker has six connections at most, and all of them may be closing. */
const ATTEMPTS = 7;

/**
 * For requests that may arrive twice. workerd reuses a connection that the peer is closing, even
 * after an HTTP/1.0 response. That is not the peer's failure, so `send` is repeated at once.
 */
export async function retryLostConnection<T>(send: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await send();
    } catch (error) {
      if (attempt === ATTEMPTS || !String(error).includes("Network connection lost")) throw error;
    }
  }
}
