/** A problem that holds now. It is stored while its alert is open. */

import type { EventBody } from "../../../protocol/records/events.ts";
import type { ProblemName } from "../../../protocol/records/problems.ts";

export interface Condition {
  /** Its subject and alert. If the kind changes, the alert is sent again. */
  readonly key: string;
  readonly kind: ProblemName;
  /** When it has lasted long enough for an alert. */
  readonly dueMs: number;
  /** When it ends by itself. */
  readonly untilMs?: number;
  readonly event: EventBody;
  /** The core derives that event from a row, so only the end is left to send. */
  readonly isSentByCore?: true;
  /** The event's message without the kind's sentence. */
  readonly why?: string;
}
