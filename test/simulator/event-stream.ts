/**
 * The network between the master's event stream and a framework. Events arrive in order until the
 * stream breaks; those in transit may then be lost.
 */

import type { StreamId } from "../../worker/protocol/ids.ts";
import type * as scheduler from "../../worker/protocol/v1/scheduler.ts";
import { decodeJson } from "../../worker/protocol/wire/json.ts";
import { RecordDecoder } from "../../worker/protocol/wire/record-io.ts";
import { EVENTS_STALLED_MS } from "../../worker/runtime/event-reader.ts";
import { assert, defined } from "../../worker/std/assert.ts";
import type { World } from "./world.ts";

/** The master notices a stall at a write, and writes a heartbeat every 15 s. */
const CUT_OFF_WITHIN_MS = EVENTS_STALLED_MS + 45_000;

const utf8 = new TextDecoder();

export interface StreamReader {
  readonly onEvent: (event: scheduler.Event) => void;
  /** The response ended or broke. */
  readonly onEnd: () => void;
}

export class EventStream {
  readonly id: StreamId;
  readonly #world: World;
  readonly #body: ReadableStreamDefaultReader<Uint8Array>;
  readonly #decoder = new RecordDecoder(2 ** 24);
  #reader: StreamReader | undefined;
  /** When the last chunk in transit arrives. */
  #arrivesMs = 0;
  #stalledUntilMs = 0;
  #losesRest = false;

  constructor(world: World, { headers, body }: Response) {
    this.#world = world;
    this.id = headers.get("Mesos-Stream-Id") as StreamId;
    this.#body = defined(body?.getReader(), "an event stream has a body");
  }

  read(reader: StreamReader): void {
    this.#reader = reader;
    this.#pull();
  }

  /** Whether events may have been sent that the client has not read. */
  get isBehind(): boolean {
    return this.#arrivesMs > this.#world.clock.nowMs;
  }

  /** The client goes away, and the master notices some time later. */
  leave(): void {
    this.#reader = undefined;
    this.#world.clock.after(this.#world.between("stream", 0, 20_000), () => {
      // Cancelling fails if the stream has broken meanwhile.
      this.#body.cancel().catch(() => {});
    });
  }

  /** The client stops reading: for `forMs`, or in half of the cases until it is cut off. */
  stall(forMs: number): void {
    const lastsMs = this.#world.dice("stream").below(2) === 0 ? forMs : CUT_OFF_WITHIN_MS;
    this.#stalledUntilMs = Math.max(this.#stalledUntilMs, this.#world.clock.nowMs + lastsMs);
    this.#arrivesMs = Math.max(this.#arrivesMs, this.#stalledUntilMs);
  }

  #pull(): void {
    const { clock } = this.#world;
    if (this.#reader === undefined) return;
    if (clock.nowMs < this.#stalledUntilMs) {
      clock.at(this.#stalledUntilMs, () => this.#pull());
      return;
    }
    const end = (): void => this.#arrive(() => this.#reader?.onEnd());
    this.#body.read().then(
      ({ done, value }) => {
        if (done) return end();
        this.#arrive(() => this.#receive(value));
        // A full socket buffer keeps the master waiting for its reader.
        if (this.#world.dice("stream").below(2) === 0) this.#pull();
        else clock.at(this.#arrivesMs, () => this.#pull());
      },
      () => {
        this.#losesRest = this.#world.dice("stream").below(2) === 0;
        end();
      },
    );
  }

  #receive(chunk: Uint8Array): void {
    if (this.#losesRest) return;
    const { records, error } = this.#decoder.push(chunk);
    assert(error === undefined, "the stream is RecordIO");
    for (const record of records) {
      const event = decodeJson("mesos.v1.scheduler.Event", utf8.decode(record));
      assert(event.ok, "an event decodes");
      this.#reader?.onEvent(event.value);
    }
  }

  #arrive(action: () => void): void {
    const { clock } = this.#world;
    this.#arrivesMs = Math.max(this.#arrivesMs, clock.nowMs + this.#world.delayMs("stream"));
    clock.at(this.#arrivesMs, action);
  }
}
