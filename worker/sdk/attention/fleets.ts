/** The problems that the master has found in its fleets. */

import { FLEETS_METRIC } from "../../protocol/fleets/fleets.ts";
import type { Get } from "../get.ts";
import { type Concern, concern } from "./concerns.ts";

export async function surveyFleets(
  get: Get,
  metrics: Readonly<Record<string, number>>,
): Promise<Concern[]> {
  if (!metrics[FLEETS_METRIC]) return [];
  const { fleets } = await get("GET /fleets", {});
  return fleets.flatMap(({ spec: { name }, problems }) =>
    problems.map(({ kind, message }) =>
      concern(kind, { name }, { why: message, about: { kind: "fleets" } }),
    ),
  );
}
