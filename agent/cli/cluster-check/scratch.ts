/**
 * Creates and removes the scratch clusters of one check.
 *
 * 1. A name says how long its check may use the cluster. Another check removes it only after that
 *    time, measured by the control plane's clock.
 * 2. A name is noted before its cluster is requested, so a lost response leaves nothing behind.
 */
import { randomBytes } from "node:crypto";
import { SCRATCH_CLUSTER } from "../../../worker/protocol/cloudflare/probe.ts";
import { SchedulerError } from "../../../worker/sdk/error.ts";
import type { Operator } from "../../../worker/sdk/operator.ts";
import { formatCount } from "../../../worker/std/readable.ts";
import { type Finding, failed, messageOf, ok } from "./check.ts";

/** Beyond a check's time limit, for the removal. */
const MARGIN_SECONDS = 60;

export class Scratches {
  readonly #operator: Operator;
  readonly #creations = new Map<string, Promise<void>>();

  constructor(operator: Operator) {
    this.#operator = operator;
  }

  /** Takes no signal: a creation that is given up could still arrive after the removal. */
  async create(usedForMs: number): Promise<string> {
    const seconds = Math.ceil(usedForMs / 1_000) + MARGIN_SECONDS;
    const name = `rimrock-check-${seconds}s-${randomBytes(6).toString("hex")}`;
    const creation = this.#operator.clusters.create({ name });
    this.#creations.set(name, creation);
    await creation.catch((error: unknown) => {
      const status = SchedulerError.is(error) ? error.status : undefined;
      if (status !== undefined && status < 500) this.#creations.delete(name);
      throw error;
    });
    return name;
  }

  /** Removes this check's clusters, and those that killed checks have left. Undefined: none. */
  async removeAll(): Promise<Finding | undefined> {
    await Promise.allSettled(this.#creations.values());
    const own = [...this.#creations.keys()];
    if (own.length === 0) return undefined;
    // Without the list, what others have left stays for the next check.
    const left = await this.#leftovers().catch(() => []);
    const names = [...new Set([...own, ...left])];
    const problems = (await Promise.all(names.map((name) => this.#remove(name)))).flat();
    const [first] = problems;
    if (first !== undefined) {
      const commands = problems.map(({ name }) => `rimrock cluster delete ${name} --force`);
      const remedy = `A later check removes what is left, or run: ${commands.join("; ")}`;
      return failed(`could not remove ${first.name}: ${first.why}`, remedy);
    }
    const others = names.length - own.length;
    const more = others > 0 ? `, and ${others} that an earlier check left` : "";
    return ok(`removed ${formatCount(own.length, "scratch cluster")}${more}`);
  }

  async #leftovers(): Promise<readonly string[]> {
    const { clusters = [], deleting = [] } = await this.#operator.clusters.list();
    const own = clusters.filter(({ name }) => this.#creations.has(name));
    const nowSeconds = Math.max(0, ...own.map(({ created = 0 }) => created));
    const expired = clusters.filter(({ name, created = Number.POSITIVE_INFINITY }) => {
      const seconds = SCRATCH_CLUSTER.exec(name)?.[1];
      return seconds !== undefined && created + Number(seconds) < nowSeconds;
    });
    return [...expired.map(({ name }) => name), ...deleting.filter((n) => SCRATCH_CLUSTER.test(n))];
  }

  async #remove(name: string): Promise<{ name: string; why: string }[]> {
    for (let attempt = 1; ; attempt++) {
      try {
        await this.#operator.clusters.delete(name, { force: true });
        return [];
      } catch (error) {
        if (SchedulerError.is(error) && error.serverCode === "CLUSTER_NOT_FOUND") return [];
        // A repeated deletion finishes an interrupted one.
        if (attempt === 2) return [{ name, why: messageOf(error) }];
      }
    }
  }
}
