/**
 * Sends the SDK's HTTP requests. Implement it to add a proxy, or to connect to a master in tests. A
 * transport rejects only if there is no response: it returns error statuses and redirects as is.
 */
export interface Transport {
  /**
   * Sends a request, and resolves when the response headers arrive. Aborting `signal` must reject
   * the call, or end the body if it has begun.
   *
   * The signal is a separate argument because Node's Request holds its own signal weakly, so an
   * abort is lost once the request is garbage collected (seen with Node 20.20).
   */
  send(request: Request, signal: AbortSignal): Promise<Response>;
}

/** A transport that makes its own requests, because Node takes long to load `Request`. */
export interface RequestMaker extends Transport {
  newRequest?: ((url: string, init: RequestInit) => Request) | undefined;
}

/** The options of `httpTransport`. */
export interface HttpTransportOptions {
  /** Sent with every request, even after a redirect to another origin, unlike `AccessOptions`. */
  readonly headers?: Readonly<Record<string, string>>;
}

/** Returns the default transport, which uses the global `fetch`. */
export function httpTransport(options: HttpTransportOptions = {}): Transport {
  const headers = Object.entries(options.headers ?? {});
  return {
    send: (request, signal) => {
      for (const [name, value] of headers) request.headers.set(name, value);
      return fetch(request, { signal });
    },
  };
}

/** A function that handles HTTP requests in this process, such as a Hono app's `fetch`. */
export type RequestHandler = (request: Request) => Response | Promise<Response>;

/** Returns a transport that calls `handle` directly instead of using the network. */
export function inProcessTransport(handle: RequestHandler): Transport {
  return {
    send: async (request, signal) => {
      signal.throwIfAborted();
      const response = await abortable(Promise.resolve(handle(request)), signal);
      if (response.body === null) return response;
      return new Response(abortableStream(response.body, signal), {
        status: response.status,
        statusText: response.statusText,
        headers: response.headers,
      });
    },
  };
}

/** `promise`, or the signal's reason as a rejection, whichever comes first. */
export function abortable<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason);
    if (signal.aborted) abort();
    signal.addEventListener("abort", abort, { once: true });
    promise.then(resolve, reject).finally(() => signal.removeEventListener("abort", abort));
  });
}

/** `source` as it is, but failed (and cancelled at its producer) when `signal` aborts. */
function abortableStream(
  source: ReadableStream<Uint8Array>,
  signal: AbortSignal,
): ReadableStream<Uint8Array> {
  const reader = source.getReader();
  let abort = (): void => {};
  return new ReadableStream<Uint8Array>({
    start(controller) {
      abort = () => {
        controller.error(signal.reason);
        // The consumer is gone, so ignore a failure to cancel.
        reader.cancel(signal.reason).catch(() => {});
      };
      signal.addEventListener("abort", abort, { once: true });
    },
    async pull(controller) {
      const { done, value } = await reader.read();
      if (signal.aborted) return;
      if (!done) return controller.enqueue(value);
      signal.removeEventListener("abort", abort);
      controller.close();
    },
    cancel(reason) {
      signal.removeEventListener("abort", abort);
      return reader.cancel(reason);
    },
  });
}
