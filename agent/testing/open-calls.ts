/**
 * Knows whether a client's call is under way: its request has no response yet, or the client is
 * pausing before another attempt. A test that awaits such a call outside any wait needs time to
 * pass. The SDK does not report its pauses, so any timer that is set upon a failure counts as one.
 */
import type { Transport } from "../../worker/sdk/transport.ts";
import type { Timer } from "./hosts/clock.ts";

/** Twice the longest default pause of the SDK. */
const PAUSE_MS_MAX = 30_000;

export class OpenCalls {
  readonly #requests = new Set<Request>();
  #pauses: Timer[] = [];
  /** Since the clock's last action. */
  #latest = { timers: [] as Timer[], hasFailed: false };
  readonly #onChange: () => void;

  constructor(onChange: () => void) {
    this.#onChange = onChange;
  }

  get exist(): boolean {
    this.nextAction();
    return this.#requests.size > 0 || this.#pauses.some(({ cancelled }) => !cancelled);
  }

  /** A timer that has fired must be marked as cancelled. */
  timerSet(timer: Timer, ms: number): void {
    if (ms <= PAUSE_MS_MAX) this.#latest.timers.push(timer);
  }

  nextAction(): void {
    const { timers, hasFailed } = this.#latest;
    if (hasFailed) this.#pauses = [...this.#pauses, ...timers].filter((it) => !it.cancelled);
    this.#latest = { timers: [], hasFailed: false };
  }

  /** For calls that never end. */
  forget(): void {
    this.#requests.clear();
    this.#pauses = [];
  }

  watched(transport: Transport): Transport {
    return {
      send: async (request, signal) => {
        this.#requests.add(request);
        this.#onChange();
        try {
          const response = await transport.send(request, signal);
          if (response.status >= 500 || response.status === 429) this.#failed();
          return response.headers.has("Mesos-Stream-Id") ? this.#watchedStream(response) : response;
        } catch (error) {
          this.#failed();
          throw error;
        } finally {
          this.#requests.delete(request);
        }
      },
    };
  }

  #failed(): void {
    this.#latest.hasFailed = true;
    this.#onChange();
  }

  /** A scheduler's calls wait while it has no event stream. */
  #watchedStream(response: Response): Response {
    const reader = response.body?.getReader();
    if (reader === undefined) return response;
    const ended = (): void => this.#failed();
    reader.closed.then(ended, ended);
    const body = new ReadableStream<Uint8Array>(
      {
        pull: async (controller) => {
          const { done, value } = await reader.read();
          if (done) controller.close();
          else controller.enqueue(value);
        },
        cancel: (reason) => reader.cancel(reason),
      },
      { highWaterMark: 0 },
    );
    return new Response(body, response);
  }
}
