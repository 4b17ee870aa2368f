/**
 * Reads a service's endpoints by its name in DNS, for when the agent's copy lacks them. It asks the
 * control plane only when it is asked itself, and keeps the last answer until it gets a newer one.
 */

import { Recent } from "../../worker/std/recent.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import type { Service } from "../endpoints/copy.ts";

const FRESH_MS = 1_000;
/** How long a question waits for a newer answer before it gets the old one. */
export const PATIENCE_MS = 500;
const NAMES_KEPT = 5_000;
/** Any task can make up names, and each costs a call. */
const NEW_NAMES_PER_SECOND = 50;

/** Undefined: there is no such service. The error is a clause. */
export type Found = Result<Service | undefined, string>;

interface Options {
  /** Never throws. */
  read(label: string): Promise<Found>;
  monotonicMs(): number;
  log(line: string): void;
}

interface Entry {
  readonly found: Found;
  readonly readMs: number;
}

export class Directory {
  readonly #options: Options;
  readonly #services = new Recent<string, Entry>(NAMES_KEPT);
  /** Kept apart, so that made-up names displace no service. */
  readonly #misses = new Recent<string, Entry>(NAMES_KEPT);
  readonly #reads = new Map<string, Promise<Found>>();
  #newNames = { second: 0, count: 0 };
  #isAway = false;

  constructor(options: Options) {
    this.#options = options;
  }

  async find(label: string): Promise<Found> {
    // The control plane takes an empty name for no filter.
    if (label === "") return ok(undefined);
    const nowMs = this.#options.monotonicMs();
    const service = this.#services.get(label);
    const kept = service ?? this.#misses.get(label);
    if (kept !== undefined && nowMs - kept.readMs < FRESH_MS) return kept.found;
    if (!service && !this.#reads.has(label) && !this.#admitsNewName(nowMs))
      return kept?.found ?? err("too many lookups of unknown names");
    const read = this.#reads.get(label) ?? this.#read(label, kept);
    this.#reads.set(label, read);
    if (!kept?.found.ok) return await read;
    return await new Promise((resolve) => {
      const timer = setTimeout(resolve, PATIENCE_MS, kept.found);
      void read.then(resolve).finally(() => clearTimeout(timer));
    });
  }

  #admitsNewName(nowMs: number): boolean {
    const second = Math.floor(nowMs / 1_000);
    if (second !== this.#newNames.second) this.#newNames = { second, count: 0 };
    return ++this.#newNames.count <= NEW_NAMES_PER_SECOND;
  }

  async #read(label: string, kept: Entry | undefined): Promise<Found> {
    const { read, monotonicMs, log } = this.#options;
    const answer = await read(label);
    this.#reads.delete(label);
    if (answer.ok && this.#isAway) log("the DNS server can fetch service endpoints again");
    if (!answer.ok && !this.#isAway)
      log(
        `the DNS server cannot fetch service endpoints (${answer.error}); serving cached records`,
      );
    this.#isAway = !answer.ok;
    const found = answer.ok ? answer : (kept?.found ?? answer);
    this.#services.delete(label);
    this.#misses.delete(label);
    const entries = found.ok && found.value ? this.#services : this.#misses;
    entries.set(label, { found, readMs: monotonicMs() });
    return found;
  }
}
