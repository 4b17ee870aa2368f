/**
 * A framework's side of the wire: subscribes, again and again, and makes calls whose fate it may
 * never learn. It remembers its id through crashes, as a framework with a disk does; everything
 * else is its script's.
 */

import { request } from "../../agent/testing/hosts/network.ts";
import type { Applied, MasterPort } from "../../worker/ports/ports.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import type * as scheduler from "../../worker/protocol/v1/scheduler.ts";
import { EventStream } from "./event-stream.ts";
import type { World } from "./world.ts";

const CALL_TIMEOUT_MS = 20_000;

export interface FrameworkClientOptions {
  readonly name: string;
  readonly info: mesos.FrameworkInfo;
  readonly master: MasterPort;
  readonly onEvent: (event: scheduler.Event) => void;
  /** The stream is gone: offers are void. */
  readonly onLost: () => void;
}

export class FrameworkClient {
  readonly name: string;
  readonly #world: World;
  readonly #options: FrameworkClientOptions;
  #id: string | undefined;
  /** Counts connections: what belongs to an older one is dropped. */
  #connection = 0;
  #stream: EventStream | undefined;
  #isSubscribed = false;
  #isOver = false;
  #openCalls = 0;

  constructor(world: World, options: FrameworkClientOptions) {
    this.#world = world;
    this.name = options.name;
    this.#options = options;
  }

  get id(): string | undefined {
    return this.#id;
  }

  get isSubscribed(): boolean {
    return this.#isSubscribed;
  }

  /** Torn down, for good. */
  get isOver(): boolean {
    return this.#isOver;
  }

  /** Whether there is more to read. */
  get isBehind(): boolean {
    return this.#stream?.isBehind === true;
  }

  /** Whether the fate of a call is still open. */
  get isCalling(): boolean {
    return this.#openCalls > 0;
  }

  subscribe(): void {
    const connection = ++this.#connection;
    const { info, master } = this.#options;
    const id = this.#id;
    const framework_info = id === undefined ? info : { ...info, id: { value: id } };
    const call: scheduler.Call = {
      type: "SUBSCRIBE",
      framework_id: id === undefined ? undefined : { value: id },
      subscribe: { framework_info },
    };
    const open = async () => {
      const response = await master.subscribe({}, call, "application/json");
      if (!(response instanceof Response)) return undefined;
      const stream = new EventStream(this.#world, response);
      // The process that made the request may be gone by now.
      this.#world.clock.after(CALL_TIMEOUT_MS, () => {
        if (stream !== this.#stream) stream.leave();
      });
      return stream;
    };
    request<EventStream | undefined>(this.#world, {
      timeoutMs: CALL_TIMEOUT_MS,
      serve: ({ respond, broken }) => open().then(respond, broken),
      done: (stream) => {
        if (this.#connection !== connection) return;
        if (stream === undefined) this.#subscribeSoon();
        else this.#read(stream, connection);
      },
    });
  }

  /** `after`: how long the process is away. */
  crash(awayMs: number): void {
    this.#world.trace(this.name, () => `crashes, for ${awayMs} ms`);
    this.#drop();
    this.#world.clock.after(awayMs, () => {
      if (!this.#isOver && this.#stream === undefined) this.subscribe();
    });
  }

  stall(forMs: number): void {
    this.#world.trace(this.name, () => `does not read for ${forMs} ms`);
    this.#stream?.stall(forMs);
  }

  /** `onAnswer` receives whether the master accepted the call, or undefined if that is unknown. */
  call(call: scheduler.Call, onAnswer: (answer: Applied | undefined) => void = () => {}): void {
    const streamId = this.#stream?.id;
    if (this.#id === undefined || streamId === undefined || this.#isOver) return;
    const whole: scheduler.Call = { framework_id: { value: this.#id }, ...call };
    const { master } = this.#options;
    const times = this.#world.fault("callRepeated") ? 2 : 1;
    for (let time = 0; time < times; time++) {
      this.#openCalls++;
      request<Applied>(this.#world, {
        timeoutMs: CALL_TIMEOUT_MS,
        serve: ({ respond, broken }) =>
          master.apply({}, { type: "SCHEDULER_CALL", streamId, call: whole }).then(respond, broken),
        done: (answer) => {
          this.#openCalls--;
          onAnswer(answer);
        },
      });
    }
  }

  /** TEARDOWN, until the master has said that it is done. */
  tearDown(): void {
    if (this.#isOver) return;
    this.call({ type: "TEARDOWN" }, (answer) => {
      const reply = answer?.type === "REPLIED" ? answer.reply : undefined;
      const gone = reply?.type === "REFUSED" && reply.error.code === "FRAMEWORK_NOT_FOUND";
      if (reply?.type !== "ACCEPTED" && !gone) return;
      this.#drop();
      this.#isOver = true;
    });
  }

  #read(stream: EventStream, connection: number): void {
    this.#stream = stream;
    stream.read({
      onEvent: (event) => {
        if (this.#connection === connection) this.#handle(event);
      },
      onEnd: () => {
        if (this.#connection !== connection) return;
        this.#drop();
        this.#subscribeSoon();
      },
    });
  }

  #handle(event: scheduler.Event): void {
    if (event.type === "SUBSCRIBED") {
      this.#id = event.subscribed?.framework_id.value;
      this.#isSubscribed = true;
    }
    // Too late: the master has removed it. It begins anew, as another framework.
    if (event.type === "ERROR" && event.error?.message === "Framework has been removed") {
      this.#id = undefined;
    }
    this.#options.onEvent(event);
  }

  #drop(): void {
    this.#connection++;
    this.#stream?.leave();
    this.#stream = undefined;
    this.#isSubscribed = false;
    this.#options.onLost();
  }

  #subscribeSoon(): void {
    if (this.#isOver) return;
    const connection = this.#connection;
    this.#world.clock.after(this.#world.between("framework", 50, 2_000), () => {
      if (this.#connection === connection && !this.#isOver) this.subscribe();
    });
  }
}
