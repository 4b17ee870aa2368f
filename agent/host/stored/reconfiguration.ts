/**
 * Compares the agent's info with that of its last start (Mesos' reconfiguration policies,
 * core/agent/admission.ts). The master handles any change; a policy lets operators notice a
 * changed machine before tasks run on it.
 */
import { readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  GPU_MEMORY_ATTRIBUTE,
  GPU_MODEL_ATTRIBUTE,
  GPU_SHARED_ATTRIBUTE,
} from "../../../worker/protocol/agents/gpu-attributes.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { decodeJson, encodeJson } from "../../../worker/protocol/wire/json.ts";
import { contains } from "../../../worker/resources/algebra.ts";
import { parseResources } from "../../../worker/resources/parse.ts";
import type { Resources } from "../../../worker/resources/resource.ts";
import { formatResources } from "../../../worker/resources/text.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf } from "../../system/files.ts";

export const reconfigurationPolicies = ["any", "additive", "equal"] as const;
export type ReconfigurationPolicy = (typeof reconfigurationPolicies)[number];

/** The agent finds these itself, so an upgrade or a failed GPU may change them. */
const DETECTED = [GPU_MODEL_ATTRIBUTE, GPU_MEMORY_ATTRIBUTE, GPU_SHARED_ATTRIBUTE];

/** Stores `info` for the next start if the policy allows it. The error is a sentence. */
export function reconfigure(
  metaDirectory: string,
  info: mesos.AgentInfo,
  policy: ReconfigurationPolicy,
): Result<void, string> {
  const path = join(metaDirectory, "agent-info.json");
  const before = readPreviousInfo(path);
  if (!before.ok) return before;
  // Earlier releases stored detected GPUs too.
  const hasGpus = info.resources?.some(({ name }) => name === "gpus");
  const resources = before.value?.resources?.filter(({ name }) => hasGpus || name !== "gpus");
  const objection =
    before.value && reconfigurationObjection({ ...before.value, resources }, info, policy);
  if (objection !== undefined) {
    return err(
      `${objection}, and --reconfiguration-policy ${policy} does not allow it; restore the previous ` +
        "settings, or pass --reconfiguration-policy any",
    );
  }
  try {
    writeFileSync(`${path}.new`, encodeJson("mesos.v1.AgentInfo", info), { mode: 0o600 });
    renameSync(`${path}.new`, path);
    return ok(undefined);
  } catch (cause) {
    return err(`cannot write ${path}: ${errnoOf(cause)}`);
  }
}

/** Why the policy forbids the change, as a clause. Ports may change: an agent takes free ones. */
export function reconfigurationObjection(
  before: mesos.AgentInfo,
  now: mesos.AgentInfo,
  policy: ReconfigurationPolicy,
): string | undefined {
  if (policy === "any") return undefined;
  const isEqual = policy === "equal";
  if (before.hostname !== now.hostname) {
    return `the agent's hostname changed from ${before.hostname} to ${now.hostname}`;
  }
  const [had, has] = [resourcesOf(before), resourcesOf(now)];
  if (!contains(has, had) || (isEqual && !contains(had, has))) {
    return `the agent's resources changed from ${formatResources(had)} to ${formatResources(has)}`;
  }
  const [oldTexts, newTexts] = [attributeTexts(before), attributeTexts(now)];
  const lost = oldTexts.filter((text) => !newTexts.includes(text));
  const come = newTexts.filter((text) => !oldTexts.includes(text));
  if (lost.length > 0) return `the agent's attribute ${lost[0]} was removed`;
  if (isEqual && come.length > 0) return `the agent's attribute ${come[0]} was added`;
  const [oldDomain, newDomain] = [domainText(before), domainText(now)];
  if (oldDomain === newDomain || (!isEqual && oldDomain === undefined)) return undefined;
  return `the agent's fault domain changed from ${oldDomain ?? "none"} to ${newDomain ?? "none"}`;
}

/** A torn or outdated file must not keep the agent from starting. */
function readPreviousInfo(path: string): Result<mesos.AgentInfo | undefined, string> {
  let text: string;
  try {
    text = readFileSync(path, "utf8");
  } catch (cause) {
    if (errnoOf(cause) === "ENOENT") return ok(undefined);
    return err(`cannot read ${path}: ${errnoOf(cause)}`);
  }
  const decoded = decodeJson("mesos.v1.AgentInfo", text);
  return ok(decoded.ok ? decoded.value : undefined);
}

function resourcesOf(info: mesos.AgentInfo): Resources {
  const parsed = parseResources(info.resources ?? []);
  return parsed.ok ? parsed.value : [];
}

function attributeTexts(info: mesos.AgentInfo): readonly string[] {
  return (info.attributes ?? [])
    .filter(({ name }) => !DETECTED.includes(name))
    .map((attribute) => encodeJson("mesos.v1.Attribute", attribute));
}

function domainText({ domain }: mesos.AgentInfo): string | undefined {
  const fault = domain?.fault_domain;
  return fault && `${fault.region.name}/${fault.zone.name}`;
}
