/** The clients that have only declined offers for a while: see `offer/repeated-declines.ts`. */
import type { FrameworkId } from "../../protocol/ids.ts";

export interface DeclineStreak {
  /** The first decline. */
  readonly sinceMs: number;
  /** All declined agents return together at this time, which ends the round. */
  readonly untilMs: number;
  /** The shortest pause that the framework has asked for in this round. */
  readonly paceMs: number;
  /** When the next few agents return early; undefined while none is withheld. */
  readonly rotationDueMs: number | undefined;
  /** The slot of the agent that last returned early. */
  readonly lastAgent: number;
}

/** Lost on restart, like the filters. */
export interface DeclineStreaks {
  /** By framework, then by role. */
  readonly byFramework: Map<FrameworkId, Map<string, DeclineStreak>>;
  /** No streak's `rotationDueMs` is earlier. */
  rotationDueMs: number | undefined;
}

/** For what-if. */
export function copyOfStreaks({ byFramework, rotationDueMs }: DeclineStreaks): DeclineStreaks {
  const copies = [...byFramework].map(([id, roles]) => [id, new Map(roles)] as const);
  return { byFramework: new Map(copies), rotationDueMs };
}
