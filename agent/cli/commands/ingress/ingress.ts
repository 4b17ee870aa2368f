/** `rimrock ingress`: Caddy or a Cloudflare Tunnel in front of the agents' routers. */

import { INGRESS_SERVICE } from "../../../../worker/protocol/router.ts";
import { confirmOrFail, printDone, yesFlag } from "../../toolkit/change.ts";
import { defineCommand, EXIT_FAILED } from "../../toolkit/command.ts";
import { printPage } from "../../toolkit/terminal/print.ts";
import { programOf } from "../service/show.ts";
import { enable } from "./enable.ts";
import { cloudflareOf, readIngress, routedHosts, setupFacts, tokenUpdated } from "./state.ts";
import { settingsOf, TOKEN_SECRET } from "./tunnel.ts";

const status = defineCommand({
  name: "ingress status",
  summary: "Show whether ingress is connected, and which hosts it serves",
  description: `Exits with 1 unless Caddy reaches its router, or cloudflared reports a connection to Cloudflare.
It cannot check DNS records, certificates, or the route at Cloudflare.`,
  examples: ["rimrock ingress status"],
  run: async (_values, context) => {
    const service = await readIngress(context);
    if (service === undefined) {
      const text = "ingress is disabled; enable it with: rimrock ingress enable";
      printDone(context, text, { state: "disabled" });
      return EXIT_FAILED;
    }
    const { id, counts, why, warnings, instances, last_failure: failure } = service;
    const settings = settingsOf(service.labels);
    const hosts = await routedHosts(context);
    const state = counts.ready > 0 ? "connected" : "disconnected";
    const agents = instances.flatMap((it) => (it.state === "running" ? (it.hostname ?? []) : []));
    const facts = {
      ready: `${counts.ready} of ${counts.wanted}${agents.length > 0 ? `, on ${agents.join(", ")}` : ""}`,
      reason: why,
      warning: warnings?.join(" "),
      "last failure": counts.ready < counts.wanted ? failure?.message : undefined,
      runs: programOf(service.definition),
      ...setupFacts(settings),
      hosts: hosts.length > 0 ? hosts : "none",
    };
    const next = [
      [`service logs ${id}`, `show the logs of ${settings.agent ? "Caddy" : "cloudflared"}`],
      [`service show ${id}`, "show its instances and deployments"],
    ] as const;
    const cloudflare = settings.agent ? undefined : cloudflareOf(settings);
    const json = { state, counts, agents, why, hosts, cloudflare };
    printPage({ title: `ingress is ${state}`, facts, tables: [], next, json }, context);
    return counts.ready > 0 ? 0 : EXIT_FAILED;
  },
});

const disable = defineCommand({
  name: "ingress disable",
  summary: "Stop Caddy or the tunnel",
  description: `Deletes the service ${INGRESS_SERVICE} and the secret ${TOKEN_SECRET}. The routers keep
running. Caddy's issued certificates are deleted; a tunnel and its DNS record remain at Cloudflare.`,
  flags: { plan: { kind: "switch", help: "only show what would be removed" }, ...yesFlag },
  examples: ["rimrock ingress disable"],
  run: async ({ plan, yes }, context) => {
    const { services, secrets } = context.operator;
    const [service, updated] = await Promise.all([readIngress(context), tokenUpdated(context)]);
    const removed = [
      ...(service ? [`service ${INGRESS_SERVICE}`] : []),
      ...(updated ? [`secret ${TOKEN_SECRET}`] : []),
    ];
    if (removed.length === 0) return printDone(context, "ingress is already disabled", { removed });
    if (plan) return printDone(context, `would remove ${removed.join(" and ")}`, { removed });
    if (!yes)
      await confirmOrFail(
        context,
        "Disable ingress? No request reaches a service through it then.",
      );
    if (service) await services.delete(INGRESS_SERVICE, { force: true });
    if (updated) await secrets.remove(TOKEN_SECRET);
    const rest = settingsOf(service?.labels).agent
      ? "the certificates from ACME are deleted"
      : "the tunnel and its DNS record remain at Cloudflare";
    return printDone(context, `removed ${removed.join(" and ")}; ${rest}`, { removed });
  },
});

export const ingressCommands = [enable, status, disable];
