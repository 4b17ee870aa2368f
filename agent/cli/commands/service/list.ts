import type {
  ListedService,
  ServiceInstance,
} from "../../../../worker/protocol/services/answers.ts";
import { instanceName } from "../../../../worker/protocol/services/instance-name.ts";
import { allPages } from "../../../../worker/sdk/pages.ts";
import { serviceStateViews, serviceTable } from "../../../../worker/sdk/views/service.ts";
import { statesHelp, stateWord } from "../../../../worker/sdk/views/states.ts";
import type { Columns } from "../../../../worker/sdk/views/view.ts";
import type { CommandContext } from "../../toolkit/command.ts";
import { defineList } from "../../toolkit/list/list-command.ts";
import { printListing } from "../../toolkit/list/listing.ts";
import { warn } from "../../toolkit/terminal/print.ts";
import { serviceIn, serviceOperand } from "./operands.ts";

const filters = {
  state: { kind: "texts", placeholder: "STATE", help: "only services in this state" },
  group: { kind: "text", placeholder: "PROJECT", help: "only services in this project" },
  text: { kind: "text", placeholder: "WORDS", help: "only services whose ID contains these words" },
  role: {
    kind: "text",
    placeholder: "TEAM",
    help: "only services in this team or its subteams",
  },
  label: { kind: "texts", placeholder: "KEY[=VALUE]", help: "only services with this label" },
  secret: { kind: "text", placeholder: "NAME", help: "only services that use this secret" },
} as const;

export const list = defineList({
  name: "service list",
  changedBy: ["service", "task"],
  summary: "List services, with the reason if any are not fully running",
  description: statesHelp(serviceStateViews),
  rejectsEmptyFlags: true,
  flags: filters,
  examples: [
    "rimrock service list",
    "rimrock service list --project /shop --state waiting,failing",
  ],
  run: async ({ state, group, text, role, label, secret }, context) => {
    const filter = { state, group, text, role, label, secret };
    const items = await allPages<"services", ListedService>("services", async (page) => {
      const found = await context.operator.services.list({ ...filter, ...page });
      if (found.strays && !found.next)
        warn(
          context,
          "found orphaned tasks or volumes, which belong to no known service instance; see: rimrock service orphans",
        );
      return found;
    });
    return printListing(context, {
      items,
      ...serviceTable,
      empty: Object.values(filter).flat().some(Boolean)
        ? "no services match the filters"
        : "no services yet; create one with: rimrock apply -f FILE",
    });
  },
});

const allInstanceColumns = {
  NAME: instanceName,
  STATE: ({ state, outdated, old_secrets }) => {
    const word = stateWord(state);
    if (outdated) return `${word} (outdated)`;
    return old_secrets ? `${word} (old secret)` : word;
  },
  HOST: ({ hostname = "-" }) => hostname,
  IP: ({ ip = "-" }) => ip,
  PORTS: ({ ports }) => ports.join(",") || "-",
  SINCE: ({ since }) => since,
  REASON: ({ why = "" }) => why,
} satisfies Columns<ServiceInstance>;

/** Only containers in bridge mode or on a named network have an address of their own. */
export function instanceColumns(shown: readonly ServiceInstance[]): Columns<ServiceInstance> {
  const { IP: _, ...others } = allInstanceColumns;
  return shown.some(({ ip }) => ip !== undefined) ? allInstanceColumns : others;
}

export const instances = defineList({
  name: "service instances",
  changedBy: ["service", "task"],
  summary: "List all instances of a service",
  operands: serviceOperand,
  examples: ["rimrock service instances web -o wide"],
  run: async (_values, context) => {
    const items = await allInstances(context, await serviceIn(context));
    return printListing(context, {
      items,
      columns: instanceColumns(items),
      wide: { VERSION: ({ version }) => version, ID: ({ id }) => id },
      empty: "the service has no instances",
    });
  },
});

export const strays = defineList({
  name: "service orphans",
  changedBy: ["service"],
  summary: "List orphaned tasks and volumes, such as after a restore",
  description: `An orphaned task or volume does not belong to any known service instance. To kill an orphaned
task, run "rimrock service kill SERVICE ID". Orphaned volumes appear as detached in
"rimrock volume list"; reattach them with "rimrock volume attach".`,
  examples: ["rimrock service orphans"],
  run: async (_values, context) =>
    printListing(context, {
      items: (await context.operator.services.strays()).strays,
      columns: {
        SERVICE: ({ service }) => service,
        ID: ({ id }) => id,
        KIND: ({ kind }) => kind,
        AGENT: ({ agent_id }) => agent_id,
        SINCE: ({ since }) => since,
      },
      empty: "there are no orphaned tasks or volumes",
    }),
});

export function allInstances(
  { operator }: Pick<CommandContext, "operator">,
  id: string,
): Promise<readonly ServiceInstance[]> {
  return allPages("instances", (page) => operator.services.instances(id, page));
}
