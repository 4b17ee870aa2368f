/** Runs the master's queries for a route. */

import { refusedCall } from "../api/master-errors.ts";
import type { Checked } from "../api/request.ts";
import type { Asked, Found, QueryName } from "../durable/records/queries.ts";
import type { Queried } from "../ports/ports.ts";
import { cursorHeaders } from "../protocol/records/events.ts";
import { err } from "../std/result.ts";
import type { EdgeContext } from "./context.ts";
import { encodedAs, type Outcome } from "./handler.ts";

export async function queryMaster<N extends QueryName>(
  {
    var: { cluster, principal },
  }: { readonly var: Pick<EdgeContext["var"], "cluster" | "principal"> },
  name: N,
  asked: Asked<N>,
): Promise<Checked<Queried<Found<N>>>> {
  const answer = await cluster.master.query(principal, name, asked);
  // RPC cannot carry a type parameter; the query of this name has made the answer.
  return "refused" in answer
    ? err(refusedCall(answer.refused))
    : (answer as Checked<Queried<Found<N>>>);
}

/** What the query has found, as JSON, with the number of the event at which it was read. */
export function queriedAnswer<T>(queried: Checked<Queried<T>>): Outcome<T> {
  if (!queried.ok) return queried.error;
  const { found, cursor } = queried.value;
  return encodedAs({
    status: 200,
    headers: { "Content-Type": "application/json", ...cursorHeaders(cursor) },
    body: JSON.stringify(found),
  });
}
