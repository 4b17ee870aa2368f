/** The rows for built-in frameworks. A cluster that has never used one has none. */

import type { BuiltInName } from "../../api/built-ins.ts";
import type { CallerKind } from "../../api/identity.ts";
import type { Row } from "../../std/table.ts";

export interface BuiltInRow extends Row {
  readonly name: BuiltInName;
  /** No event or call is under way, so a restart loses nothing and the subscription stands. */
  readonly isResting: boolean;
  /** The key of its last announcement. */
  readonly announced?: string;
}

/** The most that an author may still do after a revocation: see `facts/authors.ts`. */
export interface AuthorLimitRow extends Row {
  /** `principal:NAME` or `issuer:NAME`. */
  readonly id: string;
  /** Absent: nothing. */
  readonly kind?: CallerKind;
  readonly roles: readonly string[];
}
