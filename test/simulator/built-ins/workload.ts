/** The users of one built-in framework, and the rules that they rely on. */
import type { Kinds, Outcome, StampedInput } from "../../../worker/frameworks/core/contract.ts";
import type { FaultyPlane } from "../faulty-plane.ts";
import type { World } from "../world.ts";
import type { Client } from "./client.ts";
import type { Fleet } from "./fleet.ts";
import type { Process } from "./process.ts";

export interface Stage {
  readonly world: World;
  readonly client: Client;
  readonly fleet: Fleet;
  readonly plane: FaultyPlane;
}

export type Step<K extends Kinds> = StampedInput<K> & Outcome<K>;

/** Any method may throw a Violation. */
export interface Workload<K extends Kinds = Kinds> {
  /** Once a second while faults occur. It does not wait for the call before it. */
  act(): Promise<void>;
  /** Sees the core's state after each step. */
  checkState?(state: K["state"]): void;
  /** Sees each step once it is durable. */
  stepped?(step: Step<K>): void;
  started(process: Process): void;
  signalled?(process: Process): void;
  /** After the faults, before any operator helps: what must recover by itself, and has not yet. */
  unrecovered?(): string | undefined;
  /**
   * After the faults, with all agents back: does what only an operator can do, and says what has
   * not converged yet.
   */
  unsettled(): Promise<string | undefined>;
  /** Deletes everything. It is repeated until nothing is left on any machine. */
  clear(): Promise<void>;
}
