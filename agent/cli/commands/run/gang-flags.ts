/** The flags of `rimrock run` that say how its instances are placed. */

import {
  GANG_MEMBERS_MAX,
  GANG_PER_AGENT_MAX,
  type RunSettings,
} from "../../../../worker/protocol/runs/runs.ts";
import { formatNumber } from "../../../../worker/std/readable.ts";
import { type Flags, type FlagValues, failUsage } from "../../toolkit/command.ts";
import type { queueFlags } from "./queue-flags.ts";

export const gangFlags = {
  gang: {
    kind: "integer",
    placeholder: "N",
    help: `start N members together or not at all, up to ${formatNumber(GANG_MEMBERS_MAX)}`,
    minimum: 1,
    maximum: GANG_MEMBERS_MAX,
  },
  "per-agent": {
    kind: "integer",
    placeholder: "N",
    help: "with --gang: put at most N members on one agent",
    minimum: 1,
    maximum: GANG_PER_AGENT_MAX,
  },
  launcher: {
    kind: "switch",
    help: "with --gang: run the command, such as mpirun, only in member 0",
  },
  pack: { kind: "switch", help: "prefer the fullest agents, so that whole machines stay free" },
  spread: {
    kind: "switch",
    help: "spread instances over GPU machines, or a gang over zones and regions",
  },
} as const satisfies Flags;

export function gangSettings(
  values: FlagValues<typeof gangFlags & typeof queueFlags>,
): RunSettings {
  const { gang: instances, "per-agent": perAgent, launcher, pack, spread } = values;
  if (pack && spread) failUsage("--pack conflicts with --spread; use only one");
  const placement = pack ? "pack" : spread ? "spread" : undefined;
  if (instances === undefined) {
    const [flag] = Object.entries({ launcher, "per-agent": perAgent }).find(([, it]) => it) ?? [];
    if (flag) failUsage(`--${flag} needs --gang N, the number of members`);
    return { placement };
  }
  for (const flag of ["instances", "array", "each"] as const) {
    if (values[flag] !== undefined)
      failUsage(`--gang and --${flag} both set the number of instances; use only one`);
  }
  if (values.parallel !== undefined)
    failUsage("--parallel conflicts with --gang, whose members all run at the same time");
  return { instances, gang: { perAgent, launcher: launcher || undefined }, placement };
}
