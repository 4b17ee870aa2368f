/** Reads definitions against a tree in memory, and launches them on a made-up agent. */

import { changeFile } from "../../../worker/frameworks/services/model/changes.ts";
import { instanceIdOf } from "../../../worker/frameworks/services/model/ids.ts";
import { launchOperation } from "../../../worker/frameworks/services/model/launch.ts";
import type { Launch } from "../../../worker/frameworks/services/model/launch-facts.ts";
import { needsOf } from "../../../worker/frameworks/services/model/needs.ts";
import { servicePortsOf } from "../../../worker/frameworks/services/model/service-ports.ts";
import {
  changedTree,
  type Reading,
  type Tree,
  type TreeChange,
} from "../../../worker/frameworks/services/model/tree.ts";
import { type Refusal, refusalText } from "../../../worker/frameworks/task/refusal.ts";
import type { RunSpec } from "../../../worker/protocol/services/run-spec.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { scalar } from "../../../worker/sdk/resources.ts";
import { assert } from "../../../worker/std/assert.ts";
import type { Result } from "../../../worker/std/result.ts";

type Changed = Result<TreeChange, Refusal>;

const EMPTY: Tree = {
  spec: () => undefined,
  group: () => undefined,
  children: () => [],
  hasServicePort: () => false,
};

export const marathon = (tree = EMPTY): Reading => ({
  dialect: "MARATHON",
  tree,
  defaultRole: "*",
});
export const rimrock = (tree = EMPTY): Reading => ({ dialect: "RIMROCK", tree, defaultRole: "*" });

export function accepted(changed: Changed): TreeChange {
  if (!changed.ok) throw new Error(refusalText(changed.error));
  return changed.value;
}

export function specOf(changed: Changed): RunSpec {
  const [spec] = accepted(changed).specs;
  assert(spec !== undefined, "the change has a service");
  return spec;
}

export function read(file: unknown, reading = marathon()): RunSpec {
  return specOf(changeFile(file, reading));
}

/** Lines like `422 /cpus got 0.0, expected 0.001 or more`. */
export function refusalOf(changed: Result<unknown, Refusal>): string {
  if (changed.ok) return "accepted";
  const { status, message, details } = changed.error;
  const lines = details.flatMap(({ path, errors }) =>
    errors.map((error) => `${status} ${path} ${error}`),
  );
  return lines.join("\n") || `${status} ${message}`;
}

export function treeOf(...files: unknown[]): Tree {
  const change = accepted(changeFile(files, rimrock()));
  const ports = new Set(change.specs.flatMap(servicePortsOf));
  return { ...changedTree(EMPTY, change), hasServicePort: (port) => ports.has(port) };
}

export const UUID = "4c1f0000-0000-4000-8000-000000000000";

/** The agent's free ports begin at 31000. */
export function launched(spec: RunSpec, more: Partial<Launch> = {}) {
  let next = 31_000;
  const parts = needsOf(spec).parts.map(({ scalars, ports: asked = [] }) => {
    const ports = asked.map((port) => port || next++);
    const range = ports.map((port) => ({ begin: BigInt(port), end: BigInt(port) }));
    const resources: mesos.Resource[] = Object.entries(scalars).map(([name, value]) =>
      scalar(name, value),
    );
    resources.push({ name: "ports", type: "RANGES", ranges: { range } });
    return { resources, ports };
  });
  const placement = {
    site: { agentId: "S1", hostname: "node7", attributes: {} },
    parts,
    volumes: [],
  };
  const ids = { instanceId: instanceIdOf(spec.id, UUID), incarnation: 1, frameworkId: "F1" };
  const operation = launchOperation({ spec, version: "V1", ...ids, placement, ...more });
  const tasks = operation.launch?.task_infos ?? operation.launch_group?.task_group.tasks ?? [];
  return { operation, tasks, executor: operation.launch_group?.executor };
}

export function variablesOf(task: mesos.TaskInfo | undefined) {
  const variables = task?.command?.environment?.variables ?? [];
  return Object.fromEntries(variables.map(({ name, value, secret }) => [name, value ?? secret]));
}
