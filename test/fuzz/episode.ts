/** One cluster and the requests it gets. */

import { isDeepStrictEqual } from "node:util";
import { nextDueMs } from "../../worker/core/master.ts";
import { stackOf } from "../../worker/runtime/runtime.ts";
import { prng } from "../../worker/std/prng.ts";
import type { Change } from "../../worker/std/table.ts";
import { openApp } from "../control-plane/deployment.ts";
import { CheckedPlane } from "./checked-plane.ts";
import type { Dice } from "./dice.ts";
import { honestCall } from "./honest.ts";
import { knowledgeOf } from "./knowledge.ts";
import { MessageMaker } from "./make-message.ts";
import { FRONT_DOOR_KEY, RequestMaker } from "./make-request.ts";
import { type FuzzRequest, platformRequest } from "./request.ts";

export interface Failure {
  readonly fact: string;
  /** Ends with the request that failed. */
  readonly requests: readonly FuzzRequest[];
}

interface Answered {
  readonly status: number;
  readonly path: string;
}

/** Turns of the event loop after which an answer that is not there waits for something. */
const TICKS = 30;
/** Its route imports a module, which takes real time and so any number of turns. */
const IMPORTING_PATH = /^(?:\/master)*\/openapi\.json$/;
/** The limit for one request, which blocks all others. */
const SLOW_MS = 5_000;
/** Of the virtual clock between two requests: what is held is answered after some hundred. */
const PACE_MS = 100;
const ADVANCE_MS = [10, 1_000, 1_000, 6_000, 6_000, 6_000, 30_000, 80_000] as const;

export class Episode {
  readonly statuses = new Map<number, number>();
  readonly #dice: Dice | undefined;
  readonly #plane = new CheckedPlane();
  readonly #app = openApp(this.#plane.cluster, { frontDoorKey: FRONT_DOOR_KEY });
  readonly #routes: readonly string[];
  readonly #logged: string[] = [];
  readonly #requests: FuzzRequest[] = [];
  readonly #readers = new Set<ReadableStreamDefaultReader<Uint8Array>>();
  #waiting = 0;
  slowestMs = 0;
  /** Of all answers in their order: equal for equal runs. */
  digest = 0x811c9dc5;

  /** `dice`: undefined for an episode that only repeats. */
  constructor(dice?: Dice) {
    this.#dice = dice;
    const paths = this.#app.routes.map(({ path }) => path);
    this.#routes = [...new Set(paths)].filter((path) => path !== "/*" && path !== "*");
  }

  get turns(): number {
    return this.#plane.turns;
  }

  /** So many random requests. */
  async run(count: number): Promise<Failure | undefined> {
    await this.#plane.wake();
    for (let at = 0; at < count; at++) {
      const fact = await this.#send(this.#make(at));
      if (fact !== undefined) return { fact, requests: this.#requests };
    }
    return await this.#end();
  }

  /** These requests and no others. */
  async repeat(requests: readonly FuzzRequest[]): Promise<Failure | undefined> {
    await this.#plane.wake();
    for (const request of requests) {
      const fact = await this.#send(request);
      if (fact !== undefined) return { fact, requests: this.#requests };
    }
    return await this.#end();
  }

  /** Checks that every held request gets an answer, and that the store matches the state. */
  async #end(): Promise<Failure | undefined> {
    for (let times = 0; times < 3; times++) {
      await this.#plane.advance(40_000);
      await ticks(TICKS);
    }
    this.#plane.checkDisk();
    for (const reader of this.#readers) await reader.cancel();
    if (this.#waiting > 0) this.#plane.broken ??= `${this.#waiting} requests are never answered`;
    const fact = this.#plane.broken;
    return fact === undefined ? undefined : { fact, requests: this.#requests };
  }

  #make(at: number): FuzzRequest {
    const dice = this.#dice;
    if (dice === undefined) throw new Error("an episode that repeats makes no requests");
    const { state } = this.#plane;
    const knowledge = knowledgeOf(state);
    const maker = new RequestMaker(dice, knowledge, this.#routes);
    const world = { dice, state, number: at + 1, maker: new MessageMaker(dice, knowledge) };
    const honest = dice.chance(0.5) ? honestCall(world) : undefined;
    const said =
      honest === undefined ? maker.any() : maker.encoded(honest, { isMutated: dice.chance(0.3) });
    const advanceMs = dice.chance(0.03) ? dice.pick(ADVANCE_MS) : 0;
    return { ...said, advanceMs, seed: dice.below(2 ** 31) };
  }

  /** Returns the first violation, if any. */
  async #send(sent: FuzzRequest): Promise<string | undefined> {
    const plane = this.#plane;
    const request = platformRequest(sent);
    if (request === undefined) return undefined;
    this.#requests.push(sent);
    // Seeded per request, so that leaving one out does not change the others.
    plane.random = prng(sent.seed);
    await plane.advance(Math.max(sent.advanceMs, PACE_MS));
    await this.#forgetReader(sent.seed);
    plane.changes = [];
    const startMs = performance.now();
    const answered = this.#logging(() => this.#answer(request));
    const limit = IMPORTING_PATH.test(new URL(request.url).pathname) ? Infinity : TICKS;
    const outcome = await this.#withoutWaiting(answered, limit);
    const tookMs = performance.now() - startMs;
    this.slowestMs = Math.max(this.slowestMs, tookMs);
    if (tookMs > SLOW_MS) plane.broken ??= `it took ${Math.round(tookMs)} ms`;
    if (outcome === undefined) this.#wait(answered);
    else this.#judge(outcome, { isLate: false });
    return plane.broken;
  }

  /** The answer, unless it needs virtual time to pass. */
  async #withoutWaiting(answered: Promise<Answered>, limit: number): Promise<Answered | undefined> {
    for (let tick = 0; tick < limit; tick++) {
      const outcome = await Promise.race([answered, ticks(1)]);
      await this.#plane.advance(0);
      if (outcome !== undefined) return outcome;
    }
    return undefined;
  }

  async #answer(request: Request): Promise<Answered> {
    const { pathname: path } = new URL(request.url);
    try {
      const response = await this.#app.fetch(request);
      const { status, body } = response;
      const isJson = response.headers.get("Content-Type") === "application/json";
      // Agents read our own JSON, in which infinities are bare, as Mesos writes them.
      const mustParse = isJson && !path.includes("/agent-link/");
      if (body !== null) await this.#read(body, { mustParse });
      return { status, path };
    } catch (thrown) {
      this.#plane.broken ??= `the edge threw: ${stackOf(thrown)}`;
      return { status: 0, path };
    }
  }

  /** To its end, or until nothing more comes for now: an event stream stays open. */
  async #read(
    body: ReadableStream<Uint8Array>,
    { mustParse }: { readonly mustParse: boolean },
  ): Promise<void> {
    const reader = body.getReader();
    const pieces: Uint8Array[] = [];
    for (;;) {
      const next = reader.read();
      const piece = await Promise.race([next, ticks(5)]);
      if (piece === undefined) {
        this.#readers.add(reader);
        void this.#drain(reader, next);
        return;
      }
      if (piece.done) break;
      pieces.push(piece.value);
    }
    if (!mustParse) return;
    const text = Buffer.concat(pieces).toString();
    if (text !== "" && !/^\d+\n/.test(text)) JSON.parse(text);
  }

  async #drain(
    reader: ReadableStreamDefaultReader<Uint8Array>,
    first: Promise<{ done: boolean }>,
  ): Promise<void> {
    try {
      for (let piece = await first; !piece.done; piece = await reader.read());
    } catch {
      // The stream was cut.
    }
    this.#readers.delete(reader);
  }

  /** Some clients go away in the middle. */
  async #forgetReader(seed: number): Promise<void> {
    if (seed % 150 !== 0) return;
    const [reader] = this.#readers;
    if (reader === undefined) return;
    this.#readers.delete(reader);
    await reader.cancel();
    await this.#plane.advance(0);
  }

  #wait(answered: Promise<Answered>): void {
    this.#waiting++;
    void answered.then((outcome) => {
      this.#waiting--;
      // Others' calls came meanwhile, so changes say nothing about this one.
      this.#judge(outcome, { isLate: true });
    });
  }

  #judge({ status, path }: Answered, { isLate }: { readonly isLate: boolean }): void {
    this.digest = Math.imul(this.digest ^ status, 0x01000193) ^ this.#plane.turns;
    this.statuses.set(status, (this.statuses.get(status) ?? 0) + 1);
    const plane = this.#plane;
    const isAgentCall = /^(?:\/master)?\/agent\//.test(path);
    const mayBe =
      status < 500 || status === 501 || status === 503 || (status === 504 && isAgentCall);
    if (!mayBe) plane.broken ??= `status ${status}\n${this.#logged.join("\n")}`;
    const change = plane.changes.find((each) => !isRelayContact(each));
    if (status >= 400 && !isLate && change !== undefined) {
      plane.broken ??= `status ${status}, and yet ${change.table} ${change.key} changed`;
    }
    const dueMs = nextDueMs(plane.state);
    if (dueMs !== undefined && Number.isNaN(dueMs)) plane.broken ??= "something is due at NaN";
    this.#logged.length = 0;
  }

  /** The edge logs what it meets; that belongs to the failure. */
  async #logging<T>(use: () => Promise<T>): Promise<T> {
    const { error } = console;
    console.error = (...words: unknown[]) => this.#logged.push(words.map(String).join(" "));
    try {
      return await use();
    } finally {
      console.error = error;
    }
  }
}

/** Even a refused call may record when a relay was heard, and in which of its lives. */
function isRelayContact({ table, before, after }: Change): boolean {
  if (table !== "relay") return table === "relayWatch";
  return isDeepStrictEqual({ ...before, life: 0 }, { ...after, life: 0 });
}

async function ticks(count: number): Promise<undefined> {
  for (let at = 0; at < count; at++) await new Promise((resolve) => setImmediate(resolve));
}
