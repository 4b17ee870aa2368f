/** `rimrock cluster`: the clusters of a deployment, and the host names that lead to them. */

import { ISOLATION_MODES } from "../../../worker/protocol/tasks/isolation.ts";
import { Operator } from "../../../worker/sdk/operator.ts";
import { modeOfAnswer, STRICT_PROPOSAL } from "../toolkit/access/isolation.ts";
import { ask, canAsk, printDone } from "../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  fail,
  failUsage,
  oneOperand,
  someOperands,
} from "../toolkit/command.ts";
import { clusterUrl } from "../toolkit/connection/cluster-url.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";
import { timeOf, warn } from "../toolkit/terminal/print.ts";
import { clusterCheck } from "./cluster-check.ts";

const create = defineCommand({
  name: "cluster create",
  summary: "Create another cluster in this Rimrock installation",
  description: `Requires the administrator token. The new cluster is served at /c/NAME, and shares no machines,
tokens or state with the others. In a terminal, the command asks whether to use strict
isolation, unless you pass --isolation.`,
  flags: {
    isolation: {
      kind: "text",
      placeholder: "MODE",
      help: "isolation mode for the tasks of non-operators",
      choices: ISOLATION_MODES,
    },
    host: {
      kind: "texts",
      placeholder: "HOST",
      help: "hostname that serves this cluster without the /c/NAME prefix",
    },
  },
  operands: { kind: "words", placeholder: "NAME" },
  examples: ["rimrock cluster create blue", "rimrock cluster create blue --host blue.example.com"],
  run: async ({ host: hosts, isolation }, context) => {
    const name = oneOperand(context, "specify one cluster name");
    const url = clusterUrl(context.master.url, name);
    await context.operator.clusters.create({ name, hosts });
    const mode =
      isolation ??
      (canAsk(context) ? modeOfAnswer(await ask(context, STRICT_PROPOSAL)) : undefined);
    const created = new Operator({ master: url, transport: context.transport });
    if (mode !== undefined) await created.isolation.set({ mode });
    const next = `add a machine with: rimrock token create --cluster ${name} --kind join`;
    return printDone(context, `created cluster ${name} at ${url}\n${next}`, { name, url, hosts });
  },
});

const list = defineList({
  name: "cluster list",
  changedBy: [],
  summary: "List the clusters in this Rimrock installation",
  examples: ["rimrock cluster list"],
  run: async (_values, context) =>
    printListing(context, {
      items: await listClusters(context),
      columns: {
        NAME: ({ name }) => name,
        URL: ({ url }) => url,
        CREATED: ({ created }) => created ?? "-",
        HOSTS: ({ hosts }) => hosts.join(" ") || "-",
      },
      empty: "this Rimrock installation has no clusters",
    }),
});

const hostNames = defineCommand({
  name: "cluster hosts",
  summary: "Show or replace the hostnames that serve a cluster",
  description: `Gives a cluster its own hostnames, for clients that cannot put the path /c/NAME in the master
URL. Each hostname must already be routed to this Rimrock installation.`,
  flags: { none: { kind: "switch", help: "remove all of the cluster's hostnames" } },
  operands: { kind: "words", placeholder: "NAME [HOST...]" },
  examples: ["rimrock cluster hosts blue blue.example.com", "rimrock cluster hosts blue --none"],
  run: async ({ none }, context) => {
    const [name = "", ...hosts] = someOperands(context, "cluster");
    if (none && hosts.length > 0) failUsage("use either hostnames or --none, not both");
    if (none || hosts.length > 0) await context.operator.clusters.setHosts(name, hosts);
    const cluster = (await listClusters(context)).find((listed) => listed.name === name);
    if (cluster === undefined) fail(`there is no cluster "${name}": see: rimrock cluster list`);
    return printListing(context, {
      items: cluster.hosts,
      columns: { HOST: (host) => host },
      empty: `cluster ${name} has no hostnames of its own`,
    });
  },
});

async function listClusters({ operator, master, terminal }: CommandContext) {
  const { clusters = [], deleting = [] } = await operator.clusters.list();
  for (const name of deleting)
    warn(
      { terminal },
      `cluster ${name} is only partly deleted; finish with: rimrock cluster delete ${name}`,
    );
  return clusters.map(({ name, hosts = [], created }) => ({
    name,
    url: clusterUrl(master.url, name),
    hosts,
    created: timeOf(created) ?? null,
  }));
}

export const clusterCommands = [create, list, hostNames, clusterCheck];
