/** Ways to wait: for a signal, for a turn, for a job that other callers want too. */

/** `Promise.withResolvers`, which Node 20 lacks. */
export function deferred<T = void>(): { promise: Promise<T>; resolve: (value: T) => void } {
  let resolve: (value: T) => void = () => {};
  const promise = new Promise<T>((settle) => {
    resolve = settle;
  });
  return { promise, resolve };
}

export function whenAborted(signal: AbortSignal): Promise<undefined> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve(undefined);
    signal.addEventListener("abort", () => resolve(undefined), { once: true });
  });
}

interface Job<T> {
  readonly abort: AbortController;
  readonly waiters: Set<{ readonly report?: (line: string) => void }>;
  readonly done: Promise<T>;
}

/** Runs one job per key for any number of waiters, and aborts it when the last one leaves. */
export class SharedJobs<T> {
  readonly #jobs = new Map<string, Job<T>>();

  /** Undefined if `signal` ends the wait. The job's progress lines go to every waiter. */
  async join(
    key: string,
    { signal, report }: { readonly signal: AbortSignal; readonly report?: (line: string) => void },
    start: (abort: AbortController, report: (line: string) => void) => Promise<T>,
  ): Promise<T | undefined> {
    let job = this.#jobs.get(key);
    if (job === undefined) {
      const abort = new AbortController();
      const waiters: Job<T>["waiters"] = new Set();
      const done = start(abort, (line) => {
        for (const waiter of waiters) waiter.report?.(line);
      });
      job = { abort, waiters, done };
      this.#jobs.set(key, job);
    }
    const waiter = { report };
    job.waiters.add(waiter);
    try {
      return await Promise.race([job.done, whenAborted(signal)]);
    } finally {
      job.waiters.delete(waiter);
      if (job.waiters.size === 0) {
        this.#jobs.delete(key);
        job.abort.abort();
      }
    }
  }
}

/** Runs actions one at a time per key. */
export class KeyedQueue<K> {
  readonly #last = new Map<K, Promise<unknown>>();

  /** Runs `act` after all earlier actions for the key have settled. */
  async run<T>(key: K, act: () => Promise<T>): Promise<T> {
    const before = this.#last.get(key) ?? Promise.resolve();
    const turn = before.then(act, act);
    this.#last.set(key, turn);
    try {
      return await turn;
    } finally {
      if (this.#last.get(key) === turn) this.#last.delete(key);
    }
  }
}

/** Limits concurrency. Waiting work starts in order of arrival. */
export class Semaphore {
  #free: number;
  readonly #waiting: (() => void)[] = [];

  constructor(atOnce: number) {
    this.#free = atOnce;
  }

  async run<T>(work: () => Promise<T>): Promise<T> {
    if (this.#free > 0) this.#free--;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      return await work();
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#free++;
      else next();
    }
  }
}

/** How often the agent compares what it has set up with the machine. */
export const REPAIR_EVERY_MS = 5_000;

/** Runs `work` one at a time. Calls share a run that has not begun, and so covers them all. */
export function coalesced(work: () => Promise<void>): () => Promise<void> {
  let last = Promise.resolve();
  let next: Promise<void> | undefined;
  const begin = (): Promise<void> => {
    next = undefined;
    return work();
  };
  return () => {
    next ??= last.then(begin, begin);
    last = next;
    return next;
  };
}
