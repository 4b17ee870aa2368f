/** The context of the operations that need this computer's files and programs, and so Node. */

import type { Context } from "../../worker/sdk/operation.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

export interface LocalContext extends Context {
  /** For the programs that an operation starts, such as `docker`. */
  readonly environment: Environment;
  /** Those programs get a session of their own, which the terminal's SIGHUP does not reach. */
  readonly isDetached?: boolean;
  /** Receives what those programs print, such as the log of a build. */
  onOutput?(bytes: Uint8Array): void;
}
