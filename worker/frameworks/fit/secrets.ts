/** The cluster's secrets, as far as the caller may know them. */

import { isAuthorized } from "../../api/authorizer.ts";
import type { Identity } from "../../api/identity.ts";
import { SchedulerError } from "../../sdk/error.ts";
import type { Operator } from "../../sdk/operator.ts";
import { mayUseSecret } from "../core/rights.ts";

export interface SecretsContext {
  readonly caller: Identity;
  readonly operator: Operator;
}

export class KnownSecrets {
  readonly #caller: Identity;
  /** By name. */
  readonly #updatedMs: ReadonlyMap<string, number | undefined>;
  /** Only operators learn whether a secret exists. */
  readonly #isComplete: boolean;
  /** By name: the version of the newest old value. */
  readonly #lastOld = new Map<string, number>();

  /** Asks the master only if `names` has any. If that fails, nothing is known. */
  static async read(
    { caller, operator }: SecretsContext,
    names: readonly string[],
  ): Promise<KnownSecrets> {
    const isOperator =
      caller.secrets === undefined && isAuthorized(caller, { type: "MANAGE_SECRETS" });
    if (names.length === 0 || !isOperator) return new KnownSecrets(caller);
    try {
      const { secrets = [] } = await operator.secrets.list();
      const times = secrets.map(
        ({ name, updated }) => [name, Math.round(updated * 1_000)] as const,
      );
      const known = new KnownSecrets(caller, new Map(times));
      for (const { name, old_versions } of secrets)
        known.#lastOld.set(name, old_versions?.at(-1) ?? 0);
      return known;
    } catch (error) {
      if (!SchedulerError.is(error)) throw error;
      return new KnownSecrets(caller);
    }
  }

  private constructor(caller: Identity, all?: ReadonlyMap<string, number>) {
    this.#caller = caller;
    this.#updatedMs = all ?? new Map(caller.secrets?.map((it) => [it.name, it.updatedMs]));
    this.#isComplete = all !== undefined;
  }

  /** A message about the first of these secrets that does not exist. */
  missing(names: readonly string[]): string | undefined {
    const name = this.#isComplete ? names.find((it) => !this.#updatedMs.has(it)) : undefined;
    return name && `Secret '${name}' does not exist; create it with 'rimrock secret set ${name}'.`;
  }

  /** Whether a task that asks for this version gets an old value, also after a restart. */
  isOld(name: string, version = Infinity): boolean {
    return version <= (this.#lastOld.get(name) ?? 0);
  }

  /** Whether the secret got a new value after this time. */
  hasChanged(name: string, role: string, sinceMs: number): boolean {
    return (this.#updatedMs.get(name) ?? 0) > sinceMs && mayUseSecret(this.#caller, name, role);
  }
}
