import type { Account } from "./platform.ts";

/** One change to the account or the deployment. A real run and a dry run share the list. */
export interface Step {
  /** Completes "Would …". */
  readonly what: string;
  run(account: Account): Promise<void>;
  /** What a dry run does instead. */
  rehearse?(): Promise<void>;
}
