import {
  type InstanceCounts,
  type ListedService,
  type ServiceInstance,
  type ServiceState,
  serviceStates,
} from "../../../../worker/protocol/services/answers.ts";
import { instanceName } from "../../../../worker/protocol/services/instance-name.ts";
import { poolText } from "../../../../worker/protocol/services/pool-text.ts";
import { type CommandContext, failUsage } from "../../toolkit/command.ts";
import { defineList } from "../../toolkit/list/list-command.ts";
import { type Columns, printListing } from "../../toolkit/list/listing.ts";
import { allPages } from "../../toolkit/list/pages.ts";
import { warn } from "../../toolkit/print.ts";
import { serviceIn, serviceOperand } from "./operands.ts";

const STATE_HELP: { readonly [S in ServiceState]: string } = {
  stopped: "crashed repeatedly and is no longer restarted",
  paused: "canaries are ready and need to be promoted",
  failing: "an instance crashed and will restart after a backoff",
  deploying: "a deployment is in progress",
  waiting: "an instance is pending because no agent can run it",
  degraded: "fewer instances are ready than desired",
  suspended: "scaled to 0 instances",
  running: "all instances are ready",
};

const filters = {
  state: { kind: "texts", placeholder: "STATE", help: "only services in this state" },
  group: { kind: "text", placeholder: "GROUP", help: "only services in this group" },
  text: { kind: "text", placeholder: "WORDS", help: "only services whose ID contains these words" },
  role: {
    kind: "text",
    placeholder: "ROLE",
    help: "only services in this role or its child roles",
  },
  label: { kind: "texts", placeholder: "KEY[=VALUE]", help: "only services with this label" },
  secret: { kind: "text", placeholder: "NAME", help: "only services that use this secret" },
} as const;

export const list = defineList({
  name: "service list",
  changedBy: ["service", "task"],
  summary: "List services, with the reason if any are not fully running",
  description: `States:\n${serviceStates.map((it) => `  ${it.padEnd(11)}${STATE_HELP[it]}`).join("\n")}`,
  flags: filters,
  examples: ["rimrock service list", "rimrock service list --group /shop --state waiting,failing"],
  run: async ({ state, group, text, role, label, secret }, context) => {
    const filter = { state, group, text, role, label, secret };
    const given = Object.values(filter).flatMap((value) => value ?? []);
    // A script with an unset variable would otherwise act on every service.
    if (given.includes(""))
      failUsage("a filter flag has an empty value; give it a value, or remove the flag");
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
      columns: {
        ID: ({ id }) => id,
        STATE: (service) => service.state,
        READY: ({ counts }) => `${counts.ready}/${counts.wanted}`,
        CPUS: ({ resources }) => String(resources.cpus),
        MEM: ({ resources }) => String(resources.mem),
        CHANGED: ({ version }) => version,
        REASON: ({ why, counts, pool, warnings = [] }) =>
          [why, pool && poolText(pool), surplusText(counts), ...warnings].filter(Boolean).join(" "),
      },
      wide: {
        KIND: ({ kind }) => kind,
        ROLE: (service) => service.role,
        DEPLOYMENT: ({ deployment = "-" }) => deployment,
        URLS: ({ urls }) => urls?.join(",") ?? "-",
      },
      empty:
        given.length > 0
          ? "no services match the filters"
          : "no services yet; create one with: rimrock apply -f FILE",
    });
  },
});

/** Explains a ready count such as 4/3. Undefined if no more are ready than desired. */
export function surplusText({ ready, wanted, outdated }: InstanceCounts): string | undefined {
  if (ready <= wanted) return undefined;
  return outdated > 0
    ? `The ready count includes old and new instances (${outdated} old).`
    : "The ready count includes extra instances that will be stopped.";
}

const allInstanceColumns = {
  NAME: instanceName,
  STATE: ({ state, outdated, old_secrets }) => {
    if (outdated) return `${state} (outdated)`;
    return old_secrets ? `${state} (old secret)` : state;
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
    const items = await allInstances(context, serviceIn(context));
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
