/** `rimrock ingress enable` with `--acme` or `--certificate`. */

import type { Plan, Service } from "../../../../worker/protocol/services/answers.ts";
import {
  ALL_MACHINES,
  certificatesOf,
  HEALTH_PATH,
  machinesOf,
} from "../../../../worker/sdk/ingress/caddy.ts";
import { untilRunningOn } from "../../../../worker/sdk/ingress/machines.ts";
import { planCaddy } from "../../../../worker/sdk/ingress/plan-caddy.ts";
import { routedHosts } from "../../../../worker/sdk/ingress/state.ts";
import type { Agent, Settings } from "../../../../worker/sdk/ingress/tunnel.ts";
import {
  type CommandContext,
  type Flags,
  type FlagValues,
  failUsage,
} from "../../toolkit/command.ts";
import { EXIT_TIMEOUT } from "../../toolkit/exit-code.ts";
import { printing } from "../../toolkit/operation-callbacks.ts";
import { printable, warn } from "../../toolkit/terminal/print.ts";
import { change, judgePlan } from "../service/changes.ts";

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
  const operation = { ...printing(context), operator: context.operator };
  const { settings, active, deploy } = await planCaddy(operation, {
    settings: withFlags(known, values),
    agents,
    service,
    mayLoseCertificates: values.anyway === true,
  });
  const hosts = await routedHosts(context.operator);
  const code = await change(context, values, async (how) => {
    const changed = await deploy(how, (plan) => judgeIngress(context, plan, values));
    return { ...changed, hosts };
  });
  if (code !== 0) return code;
  const waits = values.wait || values.timeout;
  if (waits && !(await untilRunningOn(operation, active, values.timeout))) return EXIT_TIMEOUT;
  if (context.json) return 0;
  const machines = machinesOf(settings);
  const wildcards = hosts.filter((host) => host.startsWith("*"));
  if (wildcards.length > 0 && certificatesOf(settings).length === 0)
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

/** The plan is not printed at this point, so the reason comes first. */
export function judgeIngress(context: CommandContext, plan: Plan, values: Values): void {
  const misfit = plan.services[0]?.misfit;
  if (misfit?.impossible && !values.anyway) warn(context, printable(misfit.why));
  judgePlan(plan, values);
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
