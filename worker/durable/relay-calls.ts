/**
 * Batches the master's messages to its relays, with one call in flight per relay.
 *
 * 1. A relay receives all messages of one life, in order: a failed call is retried.
 * 2. If the backlog of a relay grows too long, the master drops it and announces a new life, which
 *    makes the relay ask for its roster again.
 * 3. Acknowledgements of status updates may be overtaken by messages about other agents.
 */
import type { MasterCall, RelayEffect, TurnMessage } from "../core/relay/exchange.ts";
import type { RelayId } from "../protocol/ids.ts";
import type { Runtime } from "../runtime/runtime.ts";
import { firstPortion } from "../std/rough-length.ts";
import { HeldAcknowledgements } from "./held-acknowledgements.ts";

const RETRY_FIRST_MS = 100;
const RETRY_LAST_MS = 5_000;
const CONFIRM_TIMEOUT_MS = 10_000;
const WAITING_MESSAGES = 10_000;
const MESSAGES_PER_CALL = 1_000;
/** In characters, roughly: an RPC carries at most 32 MiB. */
const CALL_LENGTH = 8 * 1024 * 1024;

interface Link {
  waiting: TurnMessage[];
  busy: boolean;
  failures: number;
  /** How often messages were dropped in this life. */
  epoch: number;
}

export interface RelayCallPorts {
  readonly runtime: Runtime;
  callRelay(call: MasterCall): Promise<void>;
}

export class RelayCalls {
  readonly #ports: RelayCallPorts;
  /** A random name that distinguishes this life of the master from its others. */
  readonly #life: string;
  readonly #links = new Map<RelayId, Link>();
  readonly #receipts = new WeakMap<TurnMessage, (() => void)[]>();
  readonly #pushedTo = new Set<RelayId>();
  readonly #acknowledgements: HeldAcknowledgements;
  #closed = false;

  constructor(ports: RelayCallPorts) {
    this.#ports = ports;
    this.#life = ports.runtime.uuid();
    this.#acknowledgements = new HeldAcknowledgements(ports.runtime, (due) => {
      for (const sent of due) this.#enqueue(sent);
      this.flush();
    });
  }

  /** The name of the master's life that this relay sees. */
  lifeFor(relayId: RelayId): string {
    return `${this.#life}.${this.#links.get(relayId)?.epoch ?? 0}`;
  }

  /** Call `flush` after the last message that is ready. */
  push(turn: number, message: RelayEffect): void {
    for (const sent of this.#acknowledgements.pass({ turn, message })) this.#enqueue(sent);
  }

  /** Sends what was pushed. */
  flush(): void {
    for (const relayId of this.#pushedTo) this.#send(relayId, this.#link(relayId));
    this.#pushedTo.clear();
  }

  /** Announces the new life, so that the relay asks for whatever the old one failed to send. */
  announce(relayId: RelayId): void {
    this.#send(relayId, this.#link(relayId));
  }

  /** Whether the relays receive, in time, every message that is pushed until `pushed` resolves. */
  confirm(pushed: Promise<void>): Promise<boolean> {
    return new Promise((resolve) => {
      const cancel = this.#ports.runtime.after(CONFIRM_TIMEOUT_MS, () => resolve(false));
      void pushed.then(async () => {
        await Promise.all([...this.#links].map(([id, link]) => this.#received(id, link)));
        cancel();
        resolve(true);
      });
    });
  }

  get isOwing(): boolean {
    return [...this.#links.values()].some(({ busy, waiting }) => busy || waiting.length > 0);
  }

  /** Stops sending, because the life has ended. */
  close(): void {
    this.#closed = true;
    this.#acknowledgements.close();
  }

  #enqueue(sent: TurnMessage): void {
    const { relayId } = sent.message;
    const link = this.#link(relayId);
    if (link.waiting.length >= WAITING_MESSAGES) {
      link.waiting = [];
      link.epoch++;
    }
    link.waiting.push(sent);
    this.#pushedTo.add(relayId);
  }

  #link(relayId: RelayId): Link {
    const link = this.#links.get(relayId) ?? { waiting: [], busy: false, failures: 0, epoch: 0 };
    this.#links.set(relayId, link);
    return link;
  }

  #received(relayId: RelayId, link: Link): Promise<void> {
    const last = link.waiting.at(-1);
    if (last === undefined) return Promise.resolve();
    this.#send(relayId, link);
    return new Promise((resolve) => {
      this.#receipts.set(last, [...(this.#receipts.get(last) ?? []), resolve]);
    });
  }

  #send(relayId: RelayId, link: Link): void {
    if (link.busy || this.#closed) return;
    link.busy = true;
    const messages = firstPortion(link.waiting.slice(0, MESSAGES_PER_CALL), CALL_LENGTH);
    const { epoch } = link;
    this.#ports.callRelay({ relayId, life: this.lifeFor(relayId), messages }).then(
      () => {
        link.busy = false;
        link.failures = 0;
        for (const resolve of messages.flatMap((sent) => this.#receipts.get(sent) ?? [])) resolve();
        if (link.epoch === epoch) link.waiting.splice(0, messages.length);
        if (link.waiting.length > 0) this.#send(relayId, link);
      },
      () => {
        // The call may have arrived, but a duplicate is harmless.
        const delayMs = Math.min(RETRY_FIRST_MS * 2 ** link.failures++, RETRY_LAST_MS);
        this.#ports.runtime.after(delayMs, () => {
          link.busy = false;
          this.#send(relayId, link);
        });
      },
    );
  }
}
