/**
 * A program under test, which can be killed like a process. JavaScript cannot end a function from
 * outside, so a killed instance is frozen instead: its calls, streams and timers never wake it.
 */
import type { Clock } from "../../worker/sdk/clock.ts";
import type { Transport } from "../../worker/sdk/transport.ts";
import { type Duration, durationMs } from "./arguments.ts";
import type { Faults } from "./faults/faults.ts";

interface Connection {
  readonly transport: Transport;
  readonly clock: Clock;
}

/** A program that `cluster.program` has started. */
export interface TestProgram<T> {
  /** What its main function returns. Pass it to `cluster.wait`. */
  readonly result: Promise<T>;
  /**
   * Kills it without warning, and calls its main function again after `downtime` (default: "1s").
   * Does nothing once that function has returned.
   */
  restart(downtime?: Duration): void;
}

export function startProgram<C extends Connection, T>(
  connection: C,
  faults: Faults,
  main: (connection: C) => PromiseLike<T>,
): TestProgram<T> {
  let instance = new AbortController();
  let isOver = false;
  let finish: (value: T) => void = () => {};
  const result = new Promise<T>((resolve) => {
    finish = resolve;
  });
  const start = (own: AbortController): void =>
    faults.watch(async (closed) => {
      if (own.signal.aborted || closed.aborted) return;
      closed.addEventListener("abort", () => own.abort(), { signal: own.signal });
      const running = (async () => await main(mortal(connection, own.signal)))();
      const value = await unless(own.signal, running);
      isOver = true;
      own.abort();
      finish(value);
    });
  start(instance);
  return {
    result,
    restart(downtime = "1s") {
      const downMs = durationMs("The argument of restart()", downtime);
      if (isOver) return;
      instance.abort();
      const successor = new AbortController();
      instance = successor;
      connection.clock.after(downMs, () => start(successor));
    },
  };
}

/** Settles like `promise`, but never after `killed` has aborted. */
function unless<T>(killed: AbortSignal, promise: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    promise.then(
      (value) => killed.aborted || resolve(value),
      (error: unknown) => killed.aborted || reject(error),
    );
  });
}

function mortal<C extends Connection>(connection: C, killed: AbortSignal): C {
  const { clock, transport } = connection;
  const requests = new Set<AbortController>();
  killed.addEventListener("abort", () => {
    for (const request of requests) request.abort(new Error("the program was killed"));
  });
  const send = async (request: Request, signal: AbortSignal): Promise<Response> => {
    killed.throwIfAborted();
    signal.throwIfAborted();
    const both = new AbortController();
    requests.add(both);
    const abort = (): void => {
      requests.delete(both);
      both.abort(signal.reason);
    };
    signal.addEventListener("abort", abort, { once: true });
    const response = await transport.send(request, both.signal);
    if (response.body !== null) return new Response(mortalBody(response.body, killed), response);
    requests.delete(both);
    signal.removeEventListener("abort", abort);
    return response;
  };
  return {
    ...connection,
    transport: {
      send: (request: Request, signal: AbortSignal) => unless(killed, send(request, signal)),
    },
    clock: {
      now: () => clock.now(),
      after: (ms: number, callback: () => void) =>
        clock.after(ms, () => (killed.aborted ? undefined : callback())),
    },
  };
}

function mortalBody(body: ReadableStream<Uint8Array>, killed: AbortSignal): ReadableStream {
  const reader = body.getReader();
  return new ReadableStream(
    {
      async pull(controller) {
        const { done, value } = await unless(killed, reader.read());
        if (done) controller.close();
        else controller.enqueue(value);
      },
      cancel: (reason) => reader.cancel(reason),
    },
    // Reading ahead would make faults hit events that the program has not asked for.
    { highWaterMark: 0 },
  );
}
