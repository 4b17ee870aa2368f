/** The fields that say how runs and jobs wait in the queue. */

import * as v from "valibot";
import { PRIORITY_MAX } from "../../protocol/runs.ts";
import { flag, oneOf, whole } from "./schema.ts";

export const priority = v.optional(whole(-PRIORITY_MAX, PRIORITY_MAX));
export const requeue = v.optional(flag);
export const placement = v.optional(oneOf("spread", "pack"));
