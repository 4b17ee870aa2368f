/** `service demand`, and how the other commands describe autoscaling. */

import type { PoolStatus } from "../../../../worker/protocol/services/answers.ts";
import { poolText } from "../../../../worker/protocol/services/pool-text.ts";
import { formatSpan } from "../../../../worker/std/readable.ts";
import { defineCommand, failUsage } from "../../toolkit/command.ts";
import { printJson } from "../../toolkit/terminal/print.ts";
import { serviceIdOf } from "./operands.ts";

export const demand = defineCommand({
  name: "service demand",
  summary: "Report the current demand to an autoscaled service",
  description: `The service needs "rimrock.pool" without a demand command. Its instance count becomes DEMAND
divided by "perInstance", rounded up, within "min" and "max". It grows at once, and shrinks as
instances become idle. The number holds until you report another.`,
  flags: {},
  operands: { kind: "words", placeholder: "SERVICE DEMAND" },
  examples: ["rimrock service demand ci/worker 7"],
  run: async (_values, context) => {
    const [, id = "", number] =
      /^([^\s=]+)[ =](\d+(?:\.\d+)?)$/.exec(context.operands.words.join(" ")) ??
      failUsage(
        "specify a service and a number of 0 or more, for example: rimrock service demand ci/worker 7",
      );
    const pool = await context.operator.services.demand(
      await serviceIdOf(context, id, { changes: true }),
      Number(number),
    );
    if (context.json) return printJson(context, pool);
    context.terminal.out(`${id}: ${poolText(pool)} Desired instances: ${pool.desired}.\n`);
    return 0;
  },
});

/** For `service show` and `why`. */
export function poolFacts(pool: PoolStatus | undefined): Record<string, string | undefined> {
  if (pool === undefined) return {};
  const { last_scaling: last, demand_from: from, idle_seconds } = pool;
  return {
    autoscaling: poolText(pool),
    "demand from": from && `a command in ${from}`,
    "scale down": `after ${formatSpan(idle_seconds * 1_000)} ${pool.busy === undefined ? "of lower demand" : "idle"}`,
    "last scaling": last && `${last.at} from ${last.from} to ${last.to}: ${last.reason}`,
  };
}
