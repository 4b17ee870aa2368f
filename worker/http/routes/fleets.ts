/** Fleets. The master makes the rows of join tokens, and the edge signs them. */

import { edgeErrors } from "../../api/edge-errors.ts";
import { truth } from "../../api/parameters.ts";
import { pathParameter } from "../../api/router.ts";
import { signToken } from "../../auth/tokens.ts";
import type { StartOrder } from "../../protocol/fleets/fleets.ts";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import { readText } from "../context.ts";
import {
  type ContextOf,
  type Handlers,
  NO_STORE,
  type Reply,
  readQuery,
  reply,
} from "../handler.ts";
import { queriedAnswer, queryMaster } from "../query.ts";
import { appliedAnswer, changeRimrock } from "./master-api.ts";

type Named = "POST /fleets/:name/pause" | "POST /fleets/:name/resume";

const change = (type: rimrock.CallType) => (context: ContextOf<Named>) =>
  changeRimrock(context, { type, fleet: pathParameter(context, "name") });

export const fleetRoutes = {
  "GET /fleets": async (context) => {
    const given = readQuery(context, {});
    if (!given.ok) return given.error;
    return queriedAnswer(await queryMaster(context, "GET_FLEETS", undefined));
  },
  "POST /fleets/sync": sync,
  "POST /fleets/:name/pause": change("PAUSE_FLEET"),
  "POST /fleets/:name/resume": change("RESUME_FLEET"),
  "DELETE /fleets/:name": async (context) => {
    const given = readQuery(context, { force: truth });
    if (!given.ok) return given.error;
    const fleet = pathParameter(context, "name");
    return await changeRimrock(context, {
      type: "DELETE_FLEET",
      fleet,
      forget_machines: given.value.force,
    });
  },
} satisfies Partial<Handlers>;

async function sync(context: ContextOf<"POST /fleets/sync">): Promise<Reply<"POST /fleets/sync">> {
  const text = await readText(context);
  if (!text.ok) return text.error;
  const { cluster, principal, bucket, keys, entry } = context.var;
  // As text, because protobuf cannot tell a failed `list` from an empty one.
  const sync_fleets = { json: text.value, has_bucket: Boolean(bucket), can_sign: keys.hasSecret };
  const call = { type: "SYNC_FLEETS", sync_fleets } as const;
  const applied = await cluster.master.apply(principal, { type: "OWN_CALL", call });
  if (applied.type !== "REPLIED" || applied.reply.type !== "FLEET_ORDERS") {
    const answer = appliedAnswer(applied);
    return "code" in answer ? answer : edgeErrors.TURN_FAILED();
  }
  const signed = applied.reply.start.map(async ({ join, ...order }): Promise<StartOrder> => {
    const token = join && (await signToken(keys, { ...join, kind: "join", scope: entry.id }));
    return { ...order, token: token?.reveal() };
  });
  return reply(context, { start: await Promise.all(signed), stop: applied.reply.stop }, NO_STORE);
}
