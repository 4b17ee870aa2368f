/** `rimrock ingress enable` with `--acme` or `--certificate`. */

import {
  type CommandContext,
  type Flags,
  type FlagValues,
  fail,
  failUsage,
} from "../../toolkit/command.ts";
import { printable, timeOf, warn } from "../../toolkit/terminal/print.ts";
import { change, judgePlan } from "../service/changes.ts";
import { type CaddySettings, caddyDefinition, certificatesOf } from "./caddy.ts";
import { routedHosts } from "./state.ts";
import {
  type Agent,
  hashOf,
  machinesByRouter,
  runsImages,
  type Settings,
  TOKEN_SECRET,
} from "./tunnel.ts";

export const httpsFlags = {
  acme: { kind: "switch", help: "get certificates from Let's Encrypt, and accept its terms" },
  email: { kind: "text", placeholder: "ADDRESS", help: "the contact address for --acme" },
  "acme-directory": {
    kind: "text",
    placeholder: "URL",
    help: 'use this ACME server instead; "" resets it',
  },
  certificate: {
    kind: "texts",
    placeholder: "SECRET",
    help: 'serve the certificate chain and key (PEM) in this secret; "" removes all',
  },
  agent: { kind: "text", placeholder: "HOSTNAME", help: "the public machine that runs Caddy" },
} as const satisfies Flags;

type Values = FlagValues<typeof httpsFlags> & Parameters<typeof change>[1];

export function asksForHttps({ acme, email, agent, certificate, ...values }: Values): boolean {
  return acme || (email ?? agent ?? values["acme-directory"] ?? certificate[0]) !== undefined;
}

/** `known`: the stored settings, with those of the flags that the tunnel has too. */
export async function enableHttps(
  context: CommandContext,
  values: Values,
  { known, agents }: { readonly known: Settings; readonly agents: readonly Agent[] },
): Promise<number> {
  const { services, secrets } = context.operator;
  const settings = place(context, withFlags(known, values), agents);
  const { secrets: stored = [] } = await secrets.list();
  const versions = certificatesOf(settings).map((name) => {
    const { version, updated } =
      stored.find((secret) => secret.name === name) ??
      fail(`there is no secret ${name}; run: cat CHAIN.pem KEY.pem | rimrock secret set ${name}`);
    return hashOf(`${name} ${version} ${timeOf(updated)}`);
  });
  const definition = JSON.stringify(caddyDefinition(settings, versions));
  const hosts = await routedHosts(context);
  const code = await change(context, values, async (how) => {
    // Only an operator can store it, so it shows a later command that the labels can be trusted.
    if (!how.plan && !stored.some(({ name }) => name === TOKEN_SECRET)) {
      const { plan } = await services.deploy(definition, { plan: true });
      const misfit = plan.services[0]?.misfit;
      if (misfit?.impossible && !how.anyway) warn(context, printable(misfit.why));
      judgePlan(plan, values);
      await secrets.set(TOKEN_SECRET, { value: Buffer.from("caddy") });
    }
    return { ...(await services.deploy(definition, how)), hosts };
  });
  if (code !== 0 || context.json) return code;
  const wildcards = hosts.filter((host) => host.startsWith("*"));
  if (wildcards.length > 0 && versions.length === 0)
    warn(context, printable(`wildcard hosts need --certificate: ${wildcards.join(", ")}`));
  const lines = [
    `Open the TCP ports 80 and 443 of ${settings.agent}, and point each host's DNS record at it.`,
    hosts.length > 0
      ? `These hosts become public: ${hosts.join(", ")}`
      : "No service has a host yet. Add one with: rimrock service deploy FILE --host HOST",
  ];
  context.terminal.out(`\n${lines.map((line) => printable(line)).join("\n")}\n`);
  return 0;
}

function withFlags(known: Settings, values: Values): Settings {
  const { acme, email = known.email, agent = known.agent, certificate } = values;
  const directory = (values["acme-directory"] ?? known.directory) || undefined;
  const certificates =
    certificate.length > 0 ? certificate.filter(Boolean).join() : known.certificates;
  if (!acme && known.email === undefined) {
    if ((email ?? directory) !== undefined) failUsage("--email and --acme-directory need --acme");
    if (!certificates) failUsage("HTTPS needs --acme --email ADDRESS, or --certificate SECRET");
    // Caddy would expand braces.
  } else if (!/^[^\s@{}]+@[^\s@{}]+\.\w[\w-]*$/.test(email ?? ""))
    failUsage("--acme needs --email with an address, such as ops@example.com");
  if (directory !== undefined && !/^https:\/\/[^\s{}]+$/.test(directory))
    failUsage("--acme-directory must be a URL that starts with https://");
  if (known.agent !== undefined && agent !== known.agent)
    fail(`Caddy and its certificates are on ${known.agent}; run "rimrock ingress disable" first`);
  return { ...known, email, directory, certificates, agent };
}

/** A router believes what a proxy says about the visitor only if it connects over loopback. */
function place(context: CommandContext, settings: Settings, all: readonly Agent[]): CaddySettings {
  const named = all.filter(({ hostname }) => hostname === (settings.agent ?? hostname));
  const choices = [...machinesByRouter(named)].flatMap(([router, hostnames]) =>
    /^127\.[\d.]+:(?!80$|443$)/.test(router)
      ? [...hostnames].map((agent) => ({ router, agent }))
      : [],
  );
  const [first] = choices;
  if (first === undefined) {
    const which = settings.agent === undefined ? "" : ` on ${settings.agent}`;
    fail(
      `no connected agent${which} has a router on loopback, apart from the ports 80 and 443; restart it with --router 127.0.0.1:8080, which keeps its tasks`,
    );
  }
  const machines = [...new Set(choices.map(({ agent }) => agent))].sort();
  if (machines.length > 1)
    failUsage(`choose the public machine with --agent: ${machines.join(", ")}`);
  const hasImages = named.some((agent) => agent.hostname === first.agent && runsImages(agent));
  if (hasImages || settings.program || settings.image) return { ...settings, ...first };
  warn(
    context,
    printable(
      `${first.agent} cannot run images, so it needs caddy in its PATH, and an agent that runs as root`,
    ),
  );
  return { ...settings, ...first, program: "caddy" };
}
