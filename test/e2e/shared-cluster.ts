/**
 * A new cluster on the control plane that all test files share, which saves starting one.
 * `endEverything` deletes it. Its URL ends in /c/NAME.
 *
 * Use `startCluster` instead to restart, configure, overload or measure the control plane.
 */
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { inject } from "vitest";
import { adminTokenPath } from "../../agent/dev/root-secret.ts";
import type { ClusterAddress } from "../../agent/testing/cluster-process.ts";
import { Operator } from "../../worker/sdk/operator.ts";
import { keepClusterLogs } from "../support/evidence.ts";
import { atEnd, newFolder, says, startAgent, type TestProcess } from "./harness.ts";

export interface ClusterWithAgent {
  readonly url: string;
  readonly agent: TestProcess;
  readonly workDir: string;
}

/** The cluster has no agents. */
export async function createCluster(): Promise<{ readonly url: string }> {
  const response = await fetch(inject("controlPlaneStarterUrl"));
  const text = await response.text();
  if (!response.ok) throw new Error(`the shared control plane is not available: ${text}`);
  const { url, data }: ClusterAddress = JSON.parse(text);
  keepClusterLogs(data);
  const token = readFileSync(adminTokenPath(data), "utf8").trim();
  const { clusters } = new Operator({ master: url, credentials: { token } });
  const name = `test-${randomUUID().slice(0, 8)}`;
  await clusters.create({ name });
  atEnd(() => clusters.delete(name, { force: true }));
  return { url: `${url}/c/${name}` };
}

/** Resolves when the agent has joined. */
export async function createClusterWithAgent(): Promise<ClusterWithAgent> {
  const { url } = await createCluster();
  const workDir = newFolder();
  const agent = startAgent(url, workDir);
  await says(agent, /registered as/);
  return { url, agent, workDir };
}
