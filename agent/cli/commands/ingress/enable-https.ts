/** `rimrock ingress enable` with `--acme` or `--certificate`. */

import { randomBytes } from "node:crypto";
import { SHARING } from "../../../../worker/protocol/router.ts";
import type { Service } from "../../../../worker/protocol/services/answers.ts";
import {
  type CommandContext,
  type Flags,
  type FlagValues,
  fail,
  failUsage,
} from "../../toolkit/command.ts";
import { printable, timeOf, warn } from "../../toolkit/terminal/print.ts";
import { change, judgePlan } from "../service/changes.ts";
import {
  ALL_MACHINES,
  caddyDefinition,
  certificatesOf,
  HEALTH_PATH,
  isShared,
  machinesOf,
} from "./caddy.ts";
import { keepCertificates, place, untilRunningOn } from "./machines.ts";
import { routedHosts, routerAgents } from "./state.ts";
import { type Agent, hashOf, type Settings, TOKEN_SECRET } from "./tunnel.ts";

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
  agent: {
    kind: "texts",
    placeholder: "HOSTNAME",
    help: 'run Caddy only on this machine; "" uses all that have a router',
  },
} as const satisfies Flags;

type Values = FlagValues<typeof httpsFlags> & Parameters<typeof change>[1];

export function asksForHttps({ acme, email, agent, certificate, ...values }: Values): boolean {
  return acme || (email ?? agent[0] ?? values["acme-directory"] ?? certificate[0]) !== undefined;
}

/** `known`: the stored settings, with those of the flags that the tunnel has too. */
export async function enableHttps(
  context: CommandContext,
  values: Values,
  {
    known,
    agents,
    service,
  }: {
    readonly known: Settings;
    readonly agents: readonly Agent[];
    readonly service: Service | undefined;
  },
): Promise<number> {
  const { services, secrets } = context.operator;
  const asked = withFlags(known, values);
  // A machine that is down for a while keeps its Caddy.
  const away = (await routerAgents(context, "away")).filter(({ hostname }) =>
    machinesOf(known).includes(hostname),
  );
  const settings = place(context, asked, [...agents, ...away]);
  if (service && !values.anyway) await keepCertificates(context, service, settings);
  const { secrets: stored = [] } = await secrets.list();
  const versions = certificatesOf(settings).map((name) => {
    const { version, updated } =
      stored.find((secret) => secret.name === name) ??
      fail(`there is no secret ${name}; run: cat CHAIN.pem KEY.pem | rimrock secret set ${name}`);
    return hashOf(`${name} ${version} ${timeOf(updated)}`);
  });
  const definition = (hasKey: boolean) =>
    JSON.stringify(caddyDefinition(settings, { versions, hasKey }));
  // Only an operator can store the first, so a later command knows that it can trust the labels.
  const missing = [TOKEN_SECRET, ...(isShared(settings) ? [SHARING.secret] : [])].filter(
    (name) => !stored.some((secret) => secret.name === name),
  );
  const planned = definition(!missing.includes(SHARING.secret));
  const hosts = await routedHosts(context);
  let code = await change(context, values, async (how) => {
    if (!how.plan && missing.length > 0) {
      const { plan } = await services.deploy(planned, { plan: true });
      const misfit = plan.services[0]?.misfit;
      if (misfit?.impossible && !how.anyway) warn(context, printable(misfit.why));
      judgePlan(plan, values);
      for (const name of missing) await secrets.set(name, { value: randomBytes(32) });
    }
    return { ...(await services.deploy(how.plan ? planned : definition(true), how)), hosts };
  });
  const machines = machinesOf(settings);
  const active = machines.filter((name) =>
    agents.some((it) => it.hostname === name && it.service === "ACTIVE"),
  );
  if (code === 0 && (values.wait || values.timeout))
    code = await untilRunningOn(context, active, values.timeout);
  if (code !== 0 || context.json) return code;
  const wildcards = hosts.filter((host) => host.startsWith("*"));
  if (wildcards.length > 0 && versions.length === 0)
    warn(context, printable(`wildcard hosts need --certificate: ${wildcards.join(", ")}`));
  if (machines.length === 1)
    warn(
      context,
      printable(
        `the sites are down whenever ${machines[0]} is down or drained; give a second public machine a router, and run: rimrock ingress enable --agent ""`,
      ),
    );
  const lines = [
    `Open the TCP ports 80 and 443 of ${machines.join(", ")}, and point each host's DNS records there.`,
    `A load balancer can check ${HEALTH_PATH} on port 80.`,
    hosts.length > 0
      ? `These hosts become public: ${hosts.join(", ")}`
      : "No service has a host yet. Add one with: rimrock service deploy FILE --host HOST",
  ];
  context.terminal.out(`\n${lines.map((line) => printable(line)).join("\n")}\n`);
  return 0;
}

function withFlags(known: Settings, values: Values): Settings {
  const { acme, email = known.email, certificate } = values;
  const chosen = values.agent.length > 0 ? values.agent.filter(Boolean).sort().join() : known.agent;
  const agent = chosen || ALL_MACHINES;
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
  return { ...known, email, directory, certificates, agent };
}
