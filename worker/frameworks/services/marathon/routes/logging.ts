/** The control plane has one log. Marathon's logger ROOT stands for the master's verbosity. */

import * as v from "valibot";
import { SchedulerError } from "../../../../sdk/error.ts";
import { LEVELS, loggersOf } from "../../../foreign-server.ts";
import { fields, oneOf, text, whole } from "../../../task/schema.ts";
import { failure, json } from "../answers.ts";
import { type Exchange, type Routes, withBody } from "../exchange.ts";

const DEFAULT_SECONDS = 3_600;

const change = fields({
  logger: v.pipe(text, v.toUpperCase(), oneOf("ROOT")),
  level: v.pipe(text, v.toLowerCase(), oneOf(...LEVELS)),
  durationSeconds: v.optional(whole(1), DEFAULT_SECONDS),
});

export const loggingRoutes: Routes = {
  "/logging": {
    GET: (exchange) => show(exchange).catch(masterFailure),
    POST: withBody(change, (exchange, body) => set(exchange, body).catch(masterFailure)),
  },
};

async function show({ visit }: Exchange): Promise<Response> {
  return json(await loggersOf(visit.operator));
}

async function set({ visit }: Exchange, body: v.InferOutput<typeof change>): Promise<Response> {
  const duration = { nanoseconds: BigInt(body.durationSeconds) * 1_000_000_000n };
  const set_logging_level = { level: LEVELS.indexOf(body.level), duration };
  await visit.operator.change({ type: "SET_LOGGING_LEVEL", set_logging_level });
  return json(body);
}

function masterFailure(error: unknown): Response {
  if (!SchedulerError.is(error)) throw error;
  return failure(error.status ?? 503, error.message);
}
