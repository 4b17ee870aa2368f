/** `rimrock service endpoints`: the addresses at which services take requests. */

import {
  addressText,
  type ServiceEndpoints,
} from "../../../../worker/protocol/services/endpoints.ts";
import { type CommandContext, defineCommand, fail } from "../../toolkit/command.ts";
import { untilInterrupted } from "../../toolkit/following.ts";
import { printable, printJson, tableLines, warn } from "../../toolkit/print.ts";

export const servicesOperand = { kind: "words", placeholder: "[SERVICE|GROUP ...]" } as const;

export const serviceEndpoints = defineCommand({
  name: "service endpoints",
  summary: "Print the addresses of ready service instances",
  description: "An instance is listed while it is running, healthy, ready and not draining.",
  flags: {
    watch: { kind: "switch", short: "w", help: "print again at each change, until Ctrl-C" },
  },
  operands: servicesOperand,
  examples: ["rimrock service endpoints web", "rimrock service endpoints --watch --json"],
  run: async ({ watch }, context) => {
    const { json, terminal } = context;
    if (watch) {
      await watchNamedEndpoints(context, (services) => {
        if (!json) printTable(context, services);
        terminal.out(`${json ? JSON.stringify(services) : ""}\n`);
      });
    } else if (json) printJson(context, await namedEndpoints(context));
    else printTable(context, await namedEndpoints(context));
    return 0;
  },
});

/** Fails if an operand names nothing. */
export async function namedEndpoints({
  operator,
  operands,
}: CommandContext): Promise<readonly ServiceEndpoints[]> {
  const services = await operator.services.endpoints({ id: operands.words });
  for (const word of operands.words) {
    const prefix = `/${word}/`.replace(/\/+/g, "/");
    if (!services.some(({ id }) => `${id}/`.startsWith(prefix)))
      fail(`there is no service '${printable(word)}'; see: rimrock service list`);
  }
  return services;
}

/** The operands may name services that do not exist yet. */
export function watchNamedEndpoints(
  context: CommandContext,
  show: (services: readonly ServiceEndpoints[]) => void,
): Promise<void> {
  const { operator, operands } = context;
  return untilInterrupted(context, async (options) => {
    for await (const services of operator.services.watchEndpoints({
      ...options,
      id: operands.words,
    }))
      show(services);
  });
}

function printTable(context: CommandContext, services: readonly ServiceEndpoints[]): void {
  const rows = services.flatMap(({ id, ports, instances }) =>
    ports.flatMap(({ name, protocols, servicePort }, index) =>
      instances.flatMap(({ hostname, addresses }) => {
        const address = addresses[index];
        if (!address) return [];
        const port = `${name ?? index}/${protocols.join()}`;
        return [
          [id, port, String(servicePort ?? "-"), addressText(address), hostname].map(printable),
        ];
      }),
    ),
  );
  const heads = ["SERVICE", "PORT", "SERVICE PORT", "ADDRESS", "AGENT"];
  if (rows.length === 0)
    warn(
      context,
      "there are no endpoints: no service instance is both ready and has a port; see: rimrock service list",
    );
  else context.terminal.out(`${tableLines(context.terminal, heads, rows).join("\n")}\n`);
}
