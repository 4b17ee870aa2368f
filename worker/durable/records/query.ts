/** A query reads the state, the log or a follower between turns, and returns plain data. */

import type { Permission } from "../../api/permission.ts";
import type { Checked } from "../../api/request.ts";
import type { Reading } from "../reads.ts";
import type { EventLog } from "../store/event-log.ts";
import type { Followers } from "./followers.ts";

export interface QueryContext extends Reading {
  readonly log: EventLog;
  readonly followers: Followers;
}

/** Turns may run at each `yield`. A slice has at most 128 of them. */
export type Querying<Answer> = Generator<undefined, Checked<Answer>>;

export interface Query<Asked, Answer> {
  /** The gate checks it. `state` is unfiltered: the query hides what the caller may not see. */
  readonly permission: Permission;
  run(context: QueryContext, asked: Asked): Querying<Answer> | Checked<Answer>;
}
