/** The fields that say how runs and jobs wait in the queue. */

import * as v from "valibot";
import { DEFAULT_BACKOFF } from "../../protocol/runs/batch.ts";
import { PRIORITY_MAX, RUN_INSTANCES_MAX, RUN_PARAMETER_BYTES } from "../../protocol/runs/runs.ts";
import { formatNumber } from "../../std/readable.ts";
import type { Problems } from "./refusal.ts";
import {
  amount,
  fields,
  flag,
  listOf,
  oneOf,
  seconds,
  spelled,
  textUpTo,
  whole,
} from "./schema.ts";

export const priority = v.optional(whole(-PRIORITY_MAX, PRIORITY_MAX));
export const requeue = v.optional(flag);
export const spare = v.optional(flag);
export const placement = v.optional(oneOf("spread", "pack"));
export const instances = v.optional(whole(1, RUN_INSTANCES_MAX));
export const parallel = instances;
export const each = v.optional(listOf(spelled(textUpTo(RUN_PARAMETER_BYTES)), RUN_INSTANCES_MAX));
export const maxFailedInstances = v.optional(whole(0, RUN_INSTANCES_MAX));
export const backoff = v.optional(
  v.pipe(
    fields({
      seconds: v.optional(seconds, DEFAULT_BACKOFF.seconds),
      factor: v.optional(amount(1), DEFAULT_BACKOFF.factor),
      maxSeconds: v.optional(seconds),
    }),
    v.transform((given) => ({
      ...given,
      maxSeconds: given.maxSeconds ?? Math.max(given.seconds, DEFAULT_BACKOFF.maxSeconds),
    })),
  ),
);

export function* eachProblems(given: {
  readonly each?: readonly string[];
  readonly instances?: number;
}): Problems {
  const [length, count] = [given.each?.length, given.instances];
  if (length === 0) yield ["/each", "must not be empty"];
  else if (length !== undefined && count !== undefined && length !== count) {
    const [stated, listed] = [formatNumber(count), formatNumber(length)];
    yield ["/instances", `is ${stated}, but 'each' has ${listed}; leave 'instances' out`];
  }
}
