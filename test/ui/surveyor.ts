/** The overview's survey of a cluster in this process. */
import { expect } from "vitest";
import { survey } from "../../worker/sdk/attention/survey.ts";
import { withParameters } from "../../worker/sdk/paths.ts";
import type { TestCluster } from "../frameworks/support/cluster.ts";

/** `paths` are those that it has read. */
export async function surveyOf(cluster: TestCluster) {
  const paths: string[] = [];
  const { concerns, unchecked } = await survey(async (path, parameters = {}) => {
    paths.push(path);
    const { status, text, json } = await cluster.request("GET", withParameters(path, parameters));
    expect(status, text).toBe(200);
    return json;
  });
  expect(unchecked).toEqual([]);
  return { concerns, paths };
}
