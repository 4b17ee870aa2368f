/** Decides whether a Compose service that asks for one GPU gets a share of one. */

import { GPU_SHARE } from "../../worker/protocol/agents/gpu-attributes.ts";
import type { CommonFields } from "../../worker/protocol/common-fields.ts";
import type { ListedAgent } from "../../worker/protocol/records/lists.ts";
import type { Volume } from "../../worker/protocol/services/volumes.ts";
import { allPages } from "../../worker/sdk/pages.ts";
import { gpuAdmits, gpuConstraints } from "../../worker/sdk/placement/gpus.ts";
import type { LocalContext } from "../publish/context.ts";
import { asksForAmd } from "./devices.ts";
import type { ComposeFiles, Conversion } from "./model.ts";

/** The agents that can run the project, if it may ask for GPUs. `volumes` tie it to theirs. */
export async function gpuAgentsOf(
  { operator }: LocalContext,
  { project }: ComposeFiles,
  volumes: readonly Volume[],
): Promise<readonly Partial<ListedAgent>[]> {
  const mayAsk = Object.values(project.services).some(
    (it) => it.gpus[0] || it.devices[0] || it.deploy?.resources?.reservations?.devices?.[0],
  );
  if (!mayAsk) return [];
  const agents = await allPages<"agents", Partial<ListedAgent>>("agents", (query) =>
    operator.call("GET /agents/search", query),
  );
  const homes = agents.filter(({ id }) => volumes.some((it) => it.agent_id === id));
  return homes.some(({ total = {} }) => total.gpus || total[GPU_SHARE]) ? homes : agents;
}

/**
 * `count` GPUs as the fields of a definition. `settings`: its `x-rimrock`, in which `gpus` asks for
 * whole ones. A service keeps its kind of GPU while an agent offers that, so that it runs on.
 */
export function gpuFields(
  { gpuAgents, stored, name, service, warn }: Conversion,
  count: number,
  settings: CommonFields,
): Pick<CommonFields, "gpus" | "devices"> {
  const { gpus, devices } = settings;
  if (count !== 1 || gpus !== undefined) return { gpus: gpus ?? (count || undefined), devices };
  const agents = gpuAgents.filter(({ attributes = {} }) =>
    gpuConstraints(settings).every((it) =>
      gpuAdmits({ ...it, value: String(it.value) }, attributes[it.field] ?? ""),
    ),
  );
  const offering = (resource: string) => agents.filter(({ total = {} }) => total[resource]);
  const [whole, shared] = [offering("gpus"), offering(GPU_SHARE)];
  const hadShare = stored.get(name)?.devices?.[GPU_SHARE] !== undefined;
  // Constraints may exclude the agents with shares.
  const prefersWhole = stored.get(name)?.gpus || "constraints" in settings || asksForAmd(service);
  const isShare = hadShare
    ? shared.length > 0 || whole.length === 0
    : shared.some(({ state }) => state === "ACTIVE") && !(prefersWhole && whole.length > 0);
  if (!isShare && !devices?.[GPU_SHARE]) return { gpus: 1, devices };
  if (!hadShare && !devices?.[GPU_SHARE])
    warn(
      "gpus",
      "it shares a GPU and that GPU's memory; for a whole one, set x-rimrock: {gpus: 1}",
    );
  return { gpus: undefined, devices: { [GPU_SHARE]: 1, ...devices } };
}
