/**
 * Drives a cluster's clock beside real promises.
 *
 * 1. What is due now always runs, one action at a time, each with all the promises that it settles.
 * 2. The test's requests enter, and its conditions are checked, only when nothing else is due.
 * 3. Time moves only while the test waits, and not while the edge or the test does real work.
 */
import { setMaxListeners } from "node:events";
import type { Clock as ClientClock } from "../../worker/sdk/clock.ts";
import type { Transport } from "../../worker/sdk/transport.ts";
import { badArgument } from "./arguments.ts";
import type { Clock, Timer } from "./hosts/clock.ts";
import { OpenCalls } from "./open-calls.ts";
import { afterIo, afterPromises, RealWork, realMs, realPause } from "./real-work.ts";

export const DEFAULT_LIMIT_MS = 15 * 60_000;

/** More than this at one virtual instant is a loop. Each agent, task and request allows more. */
const AT_ONE_INSTANT = { actions: 5_000, perItem: 100, actionsMax: 250_000, requests: 5_000 };
/** An async condition makes requests, so a long wait checks it less often. */
const CHECK_GAP = { shareOfElapsed: 0.05, shareOfLimit: 0.005, maxMs: 5_000 } as const;
/** In real time: for the edge or an async condition, and for real work at the end of a wait. */
const STUCK_MS = 30_000;
const GRACE_MS = 1_000;
const SHORT_GRACE_MS = 100;
/** In real time: a test that does nothing for so long, outside any wait, awaits an open call. */
const STRANDED_MS = { idle: 200, withRealWork: 2_000 } as const;

interface Wait {
  readonly condition: () => unknown;
  readonly startMs: number;
  /** Whether it is an error to reach the limit. */
  readonly canFail: boolean;
  limitMs: number;
  /** The condition is not checked before this time. */
  checkMs: number;
  /** Whether anything has happened since the last check. */
  isStale: boolean;
  isAsync?: true;
  /** An async check that is under way, and the client timers that were set during it. */
  checking?: { readonly sinceRealMs: number; readonly timers: Timer[] } | undefined;
  /** Set at the limit. */
  grace?: { readonly endsRealMs: number; readonly requests: number } | "OVER";
  resolve(isMet: boolean): void;
  reject(error: unknown): void;
}

export class VirtualTime {
  /** For the SDK and the test's own timers. */
  readonly clientClock: ClientClock = {
    now: () => this.#clock.nowMs,
    after: (ms, callback) => this.#clientTimer(ms, callback),
  };
  /** Whether the edge is in the middle of real work, such as WebCrypto. */
  isEdgeBusy = (): boolean => false;
  /** How many agents and tasks can explain a busy instant. */
  countItems = (): number => 0;
  /** For the error that ends a loop. */
  lastMessages = (): string => "";
  readonly #clock: Clock;
  readonly #realWork = new RealWork();
  readonly #waits = new Set<Wait>();
  readonly #requests: (() => void)[] = [];
  readonly #stopped = new AbortController();
  readonly #calls = new OpenCalls(() => this.run());
  #counts = { actions: 0, requests: 0 };
  #clientRequests = 0;
  #failure: { readonly thrown: unknown } | undefined;
  #isRunning = false;
  #isWatching = false;
  /** Counts the test's waits. */
  #round = 0;
  /** Whether one of the waits is not the test's, but that of `#rescueStranded`. */
  #isRescuing = false;

  constructor(clock: Clock) {
    this.#clock = clock;
    clock.onDueNow = () => this.run();
    setMaxListeners(0, this.stopped);
  }

  /** Aborts when the cluster closes or cannot go on. */
  get stopped(): AbortSignal {
    return this.#stopped.signal;
  }

  /** Resolves with whether the condition came to hold within the time. */
  until(condition: () => unknown, withinMs: number): Promise<boolean> {
    return this.#wait(condition, withinMs, { canFail: true });
  }

  async advance(ms: number): Promise<void> {
    await this.#wait(() => false, ms, { canFail: false });
  }

  /** Makes the current or next wait throw. */
  fail(thrown: unknown): void {
    this.#clock.fail(thrown);
    this.run();
  }

  /** Resolves when it is the turn of a request from the test. */
  turn(): Promise<void> {
    return new Promise((resolve) => {
      if (this.stopped.aborted) return;
      this.#requests.push(resolve);
      this.run();
    });
  }

  /** The same transport, whose calls end even if the test awaits them outside any wait. */
  watched(transport: Transport): Transport {
    return this.#calls.watched(transport);
  }

  /** Ends all waits. Returns an error that no wait has thrown yet, if there is one. */
  stop(reason: Error): { readonly thrown: unknown } | undefined {
    this.#stopped.abort(reason);
    for (const wait of this.#waits) wait.reject(reason);
    const failure = this.#failure ?? this.#clock.takeFailure();
    this.#failure = undefined;
    return failure;
  }

  /** Runs what is due now, in the background. */
  run(): void {
    if (this.#isRunning || this.stopped.aborted) return;
    this.#isRunning = true;
    void this.#loop();
  }

  #wait(condition: () => unknown, ms: number, { canFail }: Pick<Wait, "canFail">) {
    return new Promise<boolean>((resolve, reject) => {
      this.stopped.throwIfAborted();
      const startMs = this.#clock.nowMs;
      const wait: Wait = {
        ...{ condition, canFail, startMs, limitMs: startMs + ms, checkMs: startMs, isStale: true },
        resolve: (isMet) => this.#waits.delete(wait) && resolve(isMet),
        reject: (error) => this.#waits.delete(wait) && reject(error),
      };
      this.#round++;
      this.#realWork.progressed();
      for (const other of this.#waits) other.isStale = true;
      this.#waits.add(wait);
      this.run();
    });
  }

  #clientTimer(ms: number, callback: () => void): () => void {
    if (typeof ms !== "number" || Number.isNaN(ms))
      throw badArgument("The delay of clock.after", "a number of milliseconds", ms);
    const timer = this.#clock.after(ms, () => {
      timer.cancelled = true;
      const result: unknown = callback();
      if (result instanceof Promise) result.catch((thrown) => this.fail(thrown));
    });
    for (const { checking } of this.#waits) checking?.timers.push(timer);
    this.#calls.timerSet(timer, ms);
    return () => {
      timer.cancelled = true;
    };
  }

  async #loop(): Promise<void> {
    await undefined;
    for (let hasDoneIo = false; !this.stopped.aborted;) {
      await afterPromises();
      if (this.isEdgeBusy()) await this.#awaitEdge();
      if (this.stopped.aborted) break;
      this.#deliverFailure();
      if (this.#runOne()) {
        hasDoneIo = false;
        // Lets the test runner's own timeout fire.
        if (this.#counts.actions % 1_000 === 0) await afterIo();
      } else if (this.#waits.size === 0) break;
      else if (!hasDoneIo) {
        await afterIo();
        hasDoneIo = true;
      } else if (!this.#checkConditions() && !this.#moveOn()) {
        await realPause();
        // An async condition would disturb the cluster, as often as the real work happens to take.
        for (const wait of this.#waits) wait.isStale ||= !wait.isAsync;
      }
    }
    this.#isRunning = false;
    void this.#rescueStranded();
  }

  get #testWaits(): number {
    return this.#waits.size - Number(this.#isRescuing);
  }

  async #awaitEdge(): Promise<void> {
    const sinceMs = realMs();
    await afterIo();
    while (this.isEdgeBusy() && !this.stopped.aborted) {
      if (realMs() - sinceMs > STUCK_MS)
        this.#halt("A request has been stuck for 30 s of real time. Does its body ever end?");
      await realPause();
    }
  }

  #deliverFailure(): void {
    const latest = this.#clock.takeFailure();
    this.#failure ??= latest;
    if (this.#failure === undefined || this.#testWaits <= 0) return;
    for (const wait of this.#waits) wait.reject(this.#failure.thrown);
    this.#failure = undefined;
  }

  #runOne(): boolean {
    const counts = this.#counts;
    this.#calls.nextAction();
    try {
      if (!this.#clock.runDue()) {
        const enter = this.#requests.shift();
        if (enter === undefined) return false;
        counts.requests++;
        this.#clientRequests++;
        enter();
      }
    } catch (thrown) {
      this.#clock.fail(thrown);
    }
    this.#realWork.progressed();
    for (const wait of this.#waits) wait.isStale = true;
    counts.actions++;
    if (this.#isLooping())
      this.#halt(
        `Busy loop: ${counts.requests} requests and ${counts.actions - counts.requests} timers ` +
          "ran while no virtual time passed. Wait with cluster.until() instead of polling, and " +
          `put a delay between retries with connection.clock.after().\n${this.lastMessages()}`,
      );
    return true;
  }

  #isLooping(): boolean {
    const { actions, requests } = this.#counts;
    if (requests > AT_ONE_INSTANT.requests || actions > AT_ONE_INSTANT.actionsMax) return true;
    // Counting visits every task, which is too slow for each action.
    if (actions % 1_000 > 0) return false;
    const items = this.countItems() + requests;
    return actions > AT_ONE_INSTANT.actions + AT_ONE_INSTANT.perItem * items;
  }

  #halt(message: string): void {
    const error = new Error(message);
    // Without a wait, `close` throws it.
    const unseen = this.#testWaits <= 0 ? { thrown: error } : undefined;
    this.#failure = this.stop(error) ?? unseen;
  }

  /** Returns whether it has called one. */
  #checkConditions(): boolean {
    const { nowMs } = this.#clock;
    for (const wait of this.#waits) {
      if (!wait.isStale || wait.checking || nowMs < Math.min(wait.checkMs, wait.limitMs)) continue;
      wait.isStale = false;
      this.#check(wait);
      return true;
    }
    return false;
  }

  #check(wait: Wait): void {
    wait.checking = { sinceRealMs: realMs(), timers: [] };
    const judge = (value: unknown): void => {
      wait.checking = undefined;
      if (value || wait.isAsync) this.#realWork.progressed();
      // Its own requests are no reason to check again.
      wait.isStale = false;
      if (value) wait.resolve(true);
    };
    try {
      const value = wait.condition();
      if (!isThenable(value)) {
        judge(value);
        return;
      }
      wait.isAsync = true;
      const { nowMs } = this.#clock;
      const gapMs = Math.min(
        (nowMs - wait.startMs) * CHECK_GAP.shareOfElapsed,
        (wait.limitMs - wait.startMs) * CHECK_GAP.shareOfLimit,
        CHECK_GAP.maxMs,
      );
      wait.checkMs = nowMs + Math.floor(gapMs) + 1;
      value.then(judge, wait.reject);
    } catch (thrown) {
      wait.reject(thrown);
    }
  }

  /** Ends a wait or moves the clock. False: real work comes first. */
  #moveOn(): boolean {
    const clock = this.#clock;
    if (this.#realWork.holdsTime()) return false;
    let nextMs = Number.POSITIVE_INFINITY;
    for (const wait of this.#waits) {
      if (wait.checking === undefined && clock.nowMs >= wait.limitMs) return this.#expire(wait);
      nextMs = Math.min(nextMs, this.#wantedMs(wait));
    }
    if (nextMs === Number.POSITIVE_INFINITY) return false;
    clock.nowMs = Math.min(nextMs, clock.nextMs);
    this.#counts = { actions: 0, requests: 0 };
    for (const wait of this.#waits) wait.isStale = true;
    return true;
  }

  /** How far the wait would let time move. Infinite: it needs none. */
  #wantedMs(wait: Wait): number {
    const { checking, checkMs, limitMs } = wait;
    const { nowMs } = this.#clock;
    if (checking === undefined)
      return wait.isStale && checkMs > nowMs ? Math.min(checkMs, limitMs) : limitMs;
    // A call of the SDK has a timer until it ends. Without one, the check awaits something real,
    // or, if that takes too long, an event of the cluster after all.
    const patienceMs = this.#realWork.isPossible ? STUCK_MS : GRACE_MS;
    const needsTime =
      checking.timers.some(({ cancelled }) => !cancelled) ||
      realMs() - checking.sinceRealMs > patienceMs;
    if (needsTime && nowMs < limitMs) return limitMs;
    if (needsTime) wait.resolve(false);
    return Number.POSITIVE_INFINITY;
  }

  /** Node does not tell whether the test awaits a socket or WebCrypto, so it gets a last chance. */
  #expire(wait: Wait): boolean {
    const requests = this.#clientRequests;
    if (wait.canFail && wait.grace !== "OVER") {
      const graceMs = this.#realWork.isPossible ? GRACE_MS : SHORT_GRACE_MS;
      wait.grace ??= { endsRealMs: realMs() + graceMs, requests };
      const hasGoneOn = requests > wait.grace.requests;
      if (!hasGoneOn && realMs() < wait.grace.endsRealMs) return false;
      // The time has passed while the test's code was held up, so it does not count.
      if (hasGoneOn) wait.limitMs += wait.limitMs - wait.startMs;
      wait.grace = "OVER";
      wait.isStale = true;
    } else {
      wait.resolve(false);
    }
    return true;
  }

  /** Lets time pass for a call whose request was lost or delayed, and for its retries. */
  async #rescueStranded(): Promise<void> {
    const isStranded = () => !this.stopped.aborted && this.#waits.size === 0 && this.#calls.exist;
    if (this.#isWatching || !isStranded()) return;
    this.#isWatching = true;
    let since = { round: this.#round, realMs: realMs() };
    while (isStranded()) {
      if (since.round !== this.#round) since = { round: this.#round, realMs: realMs() };
      const patienceMs = STRANDED_MS[this.#realWork.isPossible ? "withRealWork" : "idle"];
      if (realMs() - since.realMs > patienceMs) await this.#rescue();
      else await realPause(5);
    }
    this.#isWatching = false;
  }

  async #rescue(): Promise<void> {
    const round = this.#round + 1;
    const isOver = (): boolean => this.#round !== round || !this.#calls.exist;
    this.#isRescuing = true;
    // If it rejects, a wait of the test does too, or the cluster has closed.
    const hasEnded = await this.#wait(isOver, DEFAULT_LIMIT_MS, { canFail: false }).catch(
      () => true,
    );
    this.#isRescuing = false;
    if (!hasEnded) this.#calls.forget();
  }
}

function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as PromiseLike<unknown> | undefined)?.then === "function";
}
