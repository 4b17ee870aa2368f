/** `rimrock service endpoints`: the addresses at which services take requests. */

import {
  addressText,
  type ServiceEndpoints,
} from "../../../../worker/protocol/services/endpoints.ts";
import { routeText } from "../../../../worker/protocol/services/hosts.ts";
import { type CommandContext, defineCommand, fail } from "../../toolkit/command.ts";
import { untilInterrupted } from "../../toolkit/connection/following.ts";
import { outputFlag, withOutput } from "../../toolkit/list/list-command.ts";
import { printListing } from "../../toolkit/list/listing.ts";
import { printable, printJson, warn } from "../../toolkit/terminal/print.ts";
import { serviceIdsOf } from "./operands.ts";

export const servicesOperand = { kind: "words", placeholder: "[SERVICE|PROJECT ...]" } as const;

export const serviceEndpoints = defineCommand({
  name: "service endpoints",
  summary: "Print the addresses of ready service instances",
  description: `An instance is listed while it is running, healthy, ready and not draining.

-o name prints only the addresses. A template can use the fields service, instance, address, ip,
port, port_name, service_port, hostname and hosts.`,
  flags: {
    watch: { kind: "switch", short: "w", help: "print again at each change, until Ctrl-C" },
    ...outputFlag,
  },
  operands: servicesOperand,
  examples: [
    "rimrock service endpoints web",
    "rimrock service endpoints web -o name",
    "rimrock service endpoints --watch --json",
  ],
  run: async ({ watch, output }, given) => {
    const context = withOutput(given, output);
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
export async function namedEndpoints(
  context: CommandContext,
): Promise<readonly ServiceEndpoints[]> {
  const { operator, operands } = context;
  const words = await serviceIdsOf(context, operands.words);
  const services = await operator.services.endpoints({ id: words });
  for (const word of words) {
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
      id: await serviceIdsOf(context, operands.words),
    }))
      show(services);
  });
}

/** One row for each port of each instance. JSON has the services whole. */
function printTable(context: CommandContext, services: readonly ServiceEndpoints[]): void {
  const items = services.flatMap(({ id, ports, instances, routes = [] }) =>
    ports.flatMap(({ name, protocols, servicePort = null }, index) => {
      const hosts = routes.filter(({ port }) => port === index).map(routeText);
      const port_name = `${name ?? index}/${protocols.join()}`;
      const common = { service: id, port_name, service_port: servicePort, hosts };
      return instances.flatMap(({ id: instance, hostname, addresses }) => {
        const address = addresses[index];
        if (!address) return [];
        const text = addressText(address);
        return { ...common, ...address, name: text, address: text, hostname, instance };
      });
    }),
  );
  if (items.length === 0) {
    warn(
      context,
      "there are no endpoints: no service instance is both ready and has a port; see: rimrock service list",
    );
    return;
  }
  printListing(context, {
    items,
    columns: {
      SERVICE: ({ service }) => service,
      PORT: ({ port_name }) => port_name,
      "SERVICE PORT": ({ service_port }) => String(service_port ?? "-"),
      ADDRESS: ({ address }) => address,
      AGENT: ({ hostname }) => hostname,
    },
    wide: { INSTANCE: ({ instance }) => instance, HOSTS: ({ hosts }) => hosts.join() || "-" },
    empty: "",
  });
}
