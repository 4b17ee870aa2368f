/** The endpoints that agents have been given, kept as hashes, and the steps that update them. */

import {
  type Entry,
  NO_VERSION,
  PARTIAL,
  PEER_KEY,
  SERVICE_KEY,
  type ServiceEntry,
  STEP_LENGTH,
  type Step,
} from "../../protocol/link/endpoint-log.ts";
import type { EndpointSource } from "../built-in.ts";

/** In characters, roughly. The whole table must fit into one call, and into a relay's memory. */
export const TABLE_LENGTH = 16_000_000;
const PLACEHOLDER_ROUTES = 4;
/** The sum of two hashes is still an exact number. */
const HASHES = 2 ** 52;

interface Listed {
  /** Undefined: there was no room for its instances. */
  readonly length: number | undefined;
  readonly hashes: ReadonlyMap<string, number>;
}

type Entries = Iterable<readonly [key: string, Entry]>;

export class EndpointTable<State> {
  readonly #source: EndpointSource<State>;
  readonly #state: State;
  readonly #salt: string;
  readonly #services = new Map<string, Listed>();
  #length = 0;
  #sum = 0;

  /** `salt` keeps users from computing a change that leaves the version as it is. */
  constructor(source: EndpointSource<State>, state: State, salt: string) {
    this.#source = source;
    this.#state = state;
    this.#salt = salt;
    for (const id of source.services(state)) this.#update(id, undefined);
  }

  get version(): string {
    return versionOf(this.#sum);
  }

  /** Roughly, in characters. */
  lengthOf(id: string): number {
    return this.#services.get(id)?.length ?? 0;
  }

  /** Reads these services again. Returns no step if nothing has changed. */
  update(ids: Iterable<string>): Step[] {
    const writer = new StepWriter(this.version);
    for (const id of ids) this.#update(id, writer);
    return writer.isEmpty ? [] : writer.finish(this.#sum);
  }

  /** The steps from nothing. The table must be up to date. */
  all(): Step[] {
    const writer = new StepWriter(NO_VERSION);
    let sum = 0;
    for (const [id, { length, hashes }] of this.#services) {
      for (const [key, entry] of this.#entries(id, length)) {
        writer.add(JSON.stringify([id, key, entry]), sum);
        sum = (sum + (hashes.get(key) ?? 0)) % HASHES;
      }
    }
    return writer.finish(sum);
  }

  #update(id: string, writer: StepWriter | undefined): void {
    const before = this.#services.get(id);
    this.#length -= before?.length ?? 0;
    const needed = this.#source.lengthOf(this.#state, id);
    const length = this.#length + needed <= TABLE_LENGTH ? needed : undefined;
    this.#length += length ?? 0;
    const hashes = new Map<string, number>();
    const change = (text: string, old = 0, hash = 0): void => {
      writer?.add(text, this.#sum);
      this.#sum = (((this.#sum + HASHES - old) % HASHES) + hash) % HASHES;
    };
    for (const [key, entry] of this.#entries(id, length)) {
      const text = JSON.stringify([id, key, entry]);
      const [old, hash] = [before?.hashes.get(key), hashOf(this.#salt + text)];
      hashes.set(key, hash);
      if (hash !== old) change(text, old, hash);
    }
    for (const [key, old] of before?.hashes ?? [])
      if (!hashes.has(key)) change(JSON.stringify([id, key, null]), old);
    if (hashes.size > 0) this.#services.set(id, { length, hashes });
    else this.#services.delete(id);
  }

  *#entries(id: string, length: number | undefined): Entries {
    const peer = this.#source.peer?.(this.#state, id);
    if (peer !== undefined) yield [PEER_KEY, peer];
    const service = this.#source.service(this.#state, id);
    if (service === undefined) return;
    yield [SERVICE_KEY, length === undefined ? placeholderOf(service) : service];
    if (length !== undefined) yield* this.#source.instances(this.#state, id);
  }
}

/**
 * A service without room keeps its first routes, so that no younger service gets them, and its
 * place in its project.
 */
function placeholderOf({ number, role, routes, private: own }: ServiceEntry): ServiceEntry {
  const names = own && { aliases: own.aliases, segments: own.segments };
  const kept = names && { ...names, published: [], running: [], ready: [] };
  if (!routes && !kept) return { number };
  return { number, role, routes: routes?.slice(0, PLACEHOLDER_ROUTES), private: kept };
}

/** Cuts changes into steps of bounded length. */
class StepWriter {
  readonly #steps: Step[] = [];
  #from: string;
  #texts: string[] = [];
  #length = 0;

  constructor(from: string) {
    this.#from = from;
  }

  get isEmpty(): boolean {
    return this.#texts.length === 0;
  }

  /** `sum`: that of the table before this change. */
  add(text: string, sum: number): void {
    if (!this.isEmpty && this.#length + text.length + 2 > STEP_LENGTH)
      this.#cut(versionOf(sum) + PARTIAL);
    this.#texts.push(text);
    this.#length += text.length + 1;
  }

  finish(sum: number): Step[] {
    this.#cut(versionOf(sum));
    return this.#steps;
  }

  #cut(to: string): void {
    this.#steps.push({ from: this.#from, to, changes: `[${this.#texts.join()}]` });
    this.#from = to;
    this.#texts = [];
    this.#length = 0;
  }
}

function versionOf(sum: number): string {
  return sum.toString(36);
}

/** 52 bits, from two multiplicative hashes that are mixed at the end. Not cryptographic. */
function hashOf(text: string): number {
  let [low, high] = [1, 2];
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    low = Math.imul(low ^ (low >>> 15) ^ code, 0x9e3779b1);
    high = Math.imul(high ^ (high >>> 13) ^ code, 0x85ebca6b);
  }
  low = Math.imul(low ^ (high >>> 16), 0xc2b2ae35);
  high = Math.imul(high ^ (low >>> 16), 0x27d4eb2f);
  return (high >>> 12) * 2 ** 32 + (low >>> 0);
}
