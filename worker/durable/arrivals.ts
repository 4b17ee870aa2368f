/**
 * Gathers the calls that reach the master together into one commit.
 *
 * 1. A call runs at once if the previous commit is durable. Otherwise it joins the next one.
 * 2. Calls run in the order of their arrival, each as a turn of its own with an answer of its own.
 * 3. If a shared commit cannot be written, each of its calls runs again alone, so that only the
 *    call that is to blame fails.
 * 4. A commit with the calls of several requests keeps the next one at a distance.
 */
import { Batcher, distanceMs } from "../std/batcher.ts";
import { err, ok, type Result } from "../std/result.ts";

/** Reads and timers wait while a commit's turns run. */
const CALLS_PER_COMMIT = 250;

export interface ArrivalPorts {
  /** Lets further calls arrive. */
  pause(durationMs: number): Promise<void>;
}

interface Options extends ArrivalPorts {
  /** Writes the turns that `run` takes as one commit. False: none of them counts. */
  together(run: () => void): boolean;
  /** Resolves when everything written so far is durable. */
  sync(): Promise<void>;
  /** A commit begins. So many requests wait for it or for a later one. */
  gathered(requests: number): void;
}

interface Arrival {
  /** The same for all calls of one request. */
  readonly request: unknown;
  /** Of its request. */
  isLast?: true;
  run(): void;
  /** Answers with the result of the latest run. */
  answer(): void;
  reject(thrown: unknown): void;
}

export class Arrivals {
  readonly #options: Options;
  #waiting = 0;
  readonly #batcher = new Batcher<Arrival>({
    inFlightMax: 1,
    itemsMax: CALLS_PER_COMMIT,
    send: (arrivals, done) => void this.#commit(arrivals).then(done),
  });

  constructor(options: Options) {
    this.#options = options;
  }

  one<T>(call: () => T): Promise<T> {
    return answerOf({ request: call, call }, (arrival) => this.#add([arrival]));
  }

  all<Call, T>(calls: readonly Call[], run: (call: Call) => T): Promise<T[]> {
    const arrivals: Arrival[] = [];
    const answers = calls.map((call) =>
      answerOf({ request: calls, call: () => run(call) }, (arrival) => arrivals.push(arrival)),
    );
    this.#add(arrivals);
    return Promise.all(answers);
  }

  /** The calls of one request, which waits until the commit of its last call begins. */
  #add(arrivals: readonly Arrival[]): void {
    const last = arrivals.at(-1);
    if (last === undefined) return;
    last.isLast = true;
    this.#waiting++;
    this.#batcher.add(arrivals);
  }

  async #commit(arrivals: readonly Arrival[]): Promise<void> {
    const { together, sync, pause, gathered } = this.#options;
    const waiting = this.#waiting;
    for (const { isLast } of arrivals) if (isLast) this.#waiting--;
    const run = (): void => {
      for (const arrival of arrivals) arrival.run();
    };
    try {
      gathered(waiting);
      if (arrivals.length === 1 || !together(run)) run();
      for (const arrival of arrivals) arrival.answer();
      const waitMs = distanceMs(new Set(arrivals.map(({ request }) => request)).size);
      await (waitMs === 0 ? sync() : Promise.all([sync(), pause(waitMs)]));
    } catch (thrown) {
      for (const arrival of arrivals) arrival.reject(thrown);
    }
  }
}

function answerOf<T>(
  { request, call }: { readonly request: unknown; readonly call: () => T },
  enqueue: (arrival: Arrival) => void,
): Promise<T> {
  return new Promise((resolve, reject) => {
    let result: Result<T, unknown>;
    const run = (): void => {
      try {
        result = ok(call());
      } catch (thrown) {
        result = err(thrown);
      }
    };
    enqueue({
      request,
      run,
      answer: () => (result.ok ? resolve(result.value) : reject(result.error)),
      reject,
    });
  });
}
