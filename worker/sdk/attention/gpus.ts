/** GPUs that have failed, and those that tasks hold without using them. */
import { GPU_FAILURES_ATTRIBUTE } from "../../protocol/agents/gpu-attributes.ts";
import { formatCount } from "../../std/readable.ts";
import { type Get, searchList } from "../get.ts";
import { type Concern, concern } from "./concerns.ts";

export const GPUS_ALLOCATED_METRIC = "master/gpus_used";
const SEARCH = { state: ["live"], limit: 20 } as const;

export async function surveyGpus(
  get: Get,
  metrics: Readonly<Record<string, number>>,
): Promise<Concern[]> {
  const found = await Promise.all([failed(get), metrics[GPUS_ALLOCATED_METRIC] ? idle(get) : []]);
  return found.flat();
}

async function failed(get: Get): Promise<Concern[]> {
  const filter = { ...SEARCH, attribute: [GPU_FAILURES_ATTRIBUTE] };
  const { agents } = await searchList(get, "agents", filter);
  return agents.map(({ id, hostname, attributes }) =>
    concern(
      "agent.gpus_failed",
      { id, name: hostname },
      {
        why: String(attributes[GPU_FAILURES_ATTRIBUTE]),
        about: { kind: "agent", id },
      },
    ),
  );
}

async function idle(get: Get): Promise<Concern[]> {
  const { agents } = await searchList(get, "agents", { ...SEARCH, sort: "-measured.idle_gpus" });
  return agents.flatMap(({ id, hostname, measured }): Concern[] => {
    if (!measured?.idle_gpus) return [];
    const facts = { id, name: hostname, gpus: formatCount(measured.idle_gpus, "idle GPU") };
    const why = "Allocated, but unused for over an hour";
    return [concern("agent.gpus_idle", facts, { why, about: { kind: "agent", id } })];
  });
}
