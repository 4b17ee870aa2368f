/** The overview's survey of a cluster in this process. */

import { expect } from "vitest";
import { splitRoute } from "../../worker/protocol/http/contract.ts";
import { survey } from "../../worker/sdk/attention/survey.ts";
import { pathOf } from "../../worker/sdk/paths.ts";
import type { ScriptedCluster } from "../frameworks/support/cluster.ts";

/** `paths` are those that it has read. */
export async function surveyOf(cluster: ScriptedCluster) {
  const paths: string[] = [];
  const { concerns, unchecked } = await survey(async (route, parameters) => {
    paths.push(splitRoute(route).path);
    const { status, text, json } = await cluster.request("GET", pathOf(route, parameters));
    expect(status, text).toBe(200);
    return json;
  });
  expect(unchecked).toEqual([]);
  return { concerns, paths };
}
