/** `rimrock ingress`: Caddy or a Cloudflare Tunnel in front of the agents' routers. */

import { INGRESS_SERVICE } from "../../../../worker/protocol/agents/router.ts";
import { CADDY_IMAGE } from "../../../../worker/sdk/ingress/caddy.ts";
import { readMachines } from "../../../../worker/sdk/ingress/machines.ts";
import { planIngressRemoval } from "../../../../worker/sdk/ingress/plan-tunnel.ts";
import {
  cloudflareOf,
  readIngress,
  routedHosts,
  setupFacts,
} from "../../../../worker/sdk/ingress/state.ts";
import { IMAGE, settingsOf } from "../../../../worker/sdk/ingress/tunnel.ts";
import { formatCount } from "../../../../worker/std/readable.ts";
import { confirmOrFail, printDone, yesFlag } from "../../toolkit/change.ts";
import { defineCommand, EXIT_FAILED } from "../../toolkit/command.ts";
import { printPage } from "../../toolkit/terminal/print.ts";
import { enable } from "./enable.ts";

const status = defineCommand({
  name: "ingress status",
  summary: "Show whether ingress is connected, and which hosts it serves",
  description: `Exits with 1 unless a Caddy reaches its router, or cloudflared reports a connection to Cloudflare.
It cannot check DNS records, or the route at Cloudflare.`,
  examples: ["rimrock ingress status"],
  run: async (_values, context) => {
    const service = await readIngress(context.operator);
    if (service === undefined) {
      const text = "ingress is disabled; enable it with: rimrock ingress enable";
      printDone(context, text, { state: "disabled" });
      return EXIT_FAILED;
    }
    const { id, counts, why, warnings, instances, last_failure: failure } = service;
    const settings = settingsOf(service.labels);
    const hosts = await routedHosts(context.operator);
    const state = counts.ready > 0 ? "connected" : "disconnected";
    const agents = instances.flatMap((it) => (it.state === "running" ? (it.hostname ?? []) : []));
    const facts = {
      ready: `${counts.ready} of ${counts.wanted}${agents.length > 0 ? `, on ${agents.join(", ")}` : ""}`,
      reason: why,
      warning: warnings?.join(" "),
      "last failure": counts.ready < counts.wanted ? failure?.message : undefined,
      runs: settings.program ?? settings.image ?? (settings.agent ? CADDY_IMAGE : IMAGE),
      ...setupFacts(settings),
      hosts: hosts.length > 0 ? hosts : "none",
    };
    const next = [
      [`service logs ${id}`, `show the logs of ${settings.agent ? "Caddy" : "cloudflared"}`],
      [`service show ${id}`, "show its instances and deployments"],
    ] as const;
    const cloudflare = settings.agent ? undefined : cloudflareOf(settings);
    const machines = (await readMachines(context.operator, service)).map(
      ({ report, ...machine }) => ({
        ...machine,
        certificates: report?.count,
      }),
    );
    const rows = machines.map(({ hostname, state, why = "", certificates: count }) => [
      hostname,
      state,
      count === undefined ? why : formatCount(count, "certificate"),
    ]);
    const tables = [{ title: "machines", rows }];
    const json = { state, counts, agents, machines, why, hosts, cloudflare };
    printPage({ title: `ingress is ${state}`, facts, tables, next, json }, context);
    return counts.ready > 0 ? 0 : EXIT_FAILED;
  },
});

const disable = defineCommand({
  name: "ingress disable",
  summary: "Stop Caddy or the tunnel",
  description: `Deletes the service ${INGRESS_SERVICE} and its secrets. The routers keep
running. Caddy's issued certificates are deleted; a tunnel and its DNS record remain at Cloudflare.`,
  flags: { plan: { kind: "switch", help: "only show what would be removed" }, ...yesFlag },
  examples: ["rimrock ingress disable"],
  run: async ({ plan, yes }, context) => {
    const { removed, isCaddy, run } = await planIngressRemoval(context.operator);
    if (removed.length === 0) return printDone(context, "ingress is already disabled", { removed });
    if (plan) return printDone(context, `would remove ${removed.join(" and ")}`, { removed });
    if (!yes)
      await confirmOrFail(
        context,
        "Disable ingress? No request reaches a service through it then.",
      );
    await run();
    const rest = isCaddy
      ? "the certificates from ACME are deleted"
      : "the tunnel and its DNS record remain at Cloudflare";
    return printDone(context, `removed ${removed.join(" and ")}; ${rest}`, { removed });
  },
});

export const ingressCommands = [enable, status, disable];
