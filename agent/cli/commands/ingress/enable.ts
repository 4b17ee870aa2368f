/** `rimrock ingress enable`. It changes nothing until the control plane has accepted the plan. */

import { INGRESS_SERVICE } from "../../../../worker/protocol/agents/router.ts";
import { HOSTNAME } from "../../../../worker/protocol/services/hosts.ts";
import { SECRET_BYTES } from "../../../../worker/protocol/tasks/secrets.ts";
import { CADDY_IMAGE } from "../../../../worker/sdk/ingress/caddy.ts";
import { planTunnel } from "../../../../worker/sdk/ingress/plan-tunnel.ts";
import {
  checkTrusted,
  cloudflareOf,
  readIngress,
  routedHosts,
  routerAgents,
  setupFacts,
  tokenUpdated,
} from "../../../../worker/sdk/ingress/state.ts";
import {
  type Agent,
  IMAGE,
  METRICS_PORT,
  machinesByRouter,
  runsImages,
  type Settings,
  settingsOf,
  TOKEN_SECRET,
  tunnelIdOf,
} from "../../../../worker/sdk/ingress/tunnel.ts";
import {
  type CommandContext,
  defineCommand,
  type Flags,
  type FlagValues,
  fail,
  failUsage,
} from "../../toolkit/command.ts";
import { readText } from "../../toolkit/definitions/definition-file.ts";
import { readHidden } from "../../toolkit/terminal/hidden-input.ts";
import { printable, warn } from "../../toolkit/terminal/print.ts";
import { anywayFlag, change, changeFlags } from "../service/changes.ts";
import { asksForHttps, enableHttps, httpsFlags, judgeIngress } from "./enable-https.ts";

const INSTANCES = 2;

const flags = {
  ...httpsFlags,
  domain: { kind: "text", placeholder: "DOMAIN", help: "your domain at Cloudflare" },
  "from-file": {
    kind: "text",
    placeholder: "FILE",
    help: "read the tunnel's token from this file",
  },
  image: {
    kind: "text",
    placeholder: "IMAGE",
    help: `run this image instead of ${CADDY_IMAGE} or ${IMAGE}`,
  },
  program: {
    kind: "text",
    placeholder: "PATH",
    help: "run this program of the agents' machines instead of an image",
  },
  "metrics-port": {
    kind: "integer",
    placeholder: "PORT",
    help: `the port on 127.0.0.1 for the health check, instead of ${METRICS_PORT}`,
    minimum: 1,
    maximum: 65_535,
  },
  ...changeFlags,
  anyway: {
    ...anywayFlag.anyway,
    help: "deploy even if it cannot run yet, or if Caddy must order its certificates again",
  },
} as const satisfies Flags;

type Values = FlagValues<typeof flags>;

export const enable = defineCommand({
  name: "ingress enable",
  summary: "Publish the services' hosts with HTTPS, through Caddy or a Cloudflare Tunnel",
  description: `With --acme or --certificate, this runs Caddy on the ports 80 and 443 of every machine that has a
router (rimrock-agent --router), or of those named with --agent. They share their certificates.

Otherwise, create a tunnel in Cloudflare's dashboard first. This command reads its token from a
hidden prompt, standard input or --from-file, and stores it as the secret ${TOKEN_SECRET}.
It deploys cloudflared as the service ${INGRESS_SERVICE}, on up to two agents that have a
router (rimrock-agent --router), and prints the route and DNS record to add at Cloudflare.

Run it again to change the token or a flag, or after adding a router. Flags that you
omit keep their values, and empty input keeps the stored token.`,
  flags,
  examples: [
    "rimrock ingress enable --acme --email ops@example.com --wait",
    "rimrock ingress enable --domain example.com --wait",
    "rimrock ingress enable --from-file token.txt --program /usr/bin/cloudflared --dry-run",
  ],
  run: async (values, context) => {
    const given = flagSettings(values);
    const [service, updated, agents] = await Promise.all([
      readIngress(context.operator),
      tokenUpdated(context.operator),
      routerAgents(context.operator, "live"),
    ]);
    checkTrusted(service, updated);
    const stored = settingsOf(service?.labels);
    if (usesCaddy(stored, values))
      return await enableHttps(context, values, {
        known: { ...stored, ...given },
        agents,
        service,
      });
    const { instances, ...placed } = place(context, { ...stored, ...given }, agents);
    const token = await readToken(context, values, { isStored: updated !== undefined });
    const { settings, deploy } = planTunnel(context.operator, {
      placed,
      instances,
      token,
      updated,
    });
    const cloudflare = cloudflareOf(settings);
    const hosts = await routedHosts(context.operator);
    const code = await change(context, values, async (how) => {
      const changed = await deploy(how, (plan) => judgeIngress(context, plan, values));
      return { ...changed, cloudflare, hosts };
    });
    if (code !== 0 || context.json) return code;
    const steps = Object.entries(setupFacts(settings)).map(([name, text]) => `  ${name}: ${text}`);
    const published =
      hosts.length > 0
        ? `These hosts are public if Cloudflare sends them to the tunnel: ${hosts.join(", ")}`
        : "No service has a host yet. Add one with: rimrock service deploy FILE --host HOST";
    const lines = ["", "Add these in Cloudflare's dashboard, once:", ...steps, "", published];
    context.terminal.out(`${lines.map((line) => printable(line)).join("\n")}\n`);
    return 0;
  },
});

function usesCaddy(stored: Settings, values: Values): boolean {
  if (stored.agent === undefined && !asksForHttps(values)) return false;
  const isTunnel = stored.router !== undefined && stored.agent === undefined;
  if (isTunnel || (values.domain ?? values["from-file"]) !== undefined)
    failUsage(
      'ingress uses either Caddy (--acme, --certificate) or a tunnel (--domain, --from-file); to switch, run "rimrock ingress disable" first',
    );
  return true;
}

function flagSettings({ domain: typed, image, program, "metrics-port": port }: Values): Settings {
  if (image !== undefined && program !== undefined)
    failUsage("use either --image or --program, not both");
  if (image === "" || program === "") failUsage("--image and --program must not be empty");
  const domain = typed?.toLowerCase().replace(/^\*\.|\.$/g, "");
  if (domain !== undefined && !(HOSTNAME.test(domain) && domain.includes(".")))
    failUsage("--domain must be a domain name, such as example.com");
  return {
    ...(domain && { domain }),
    // The default image is not remembered, so that it changes with Rimrock's release.
    ...((image ?? program) && {
      image: image === IMAGE || image === CADDY_IMAGE ? undefined : image,
      program,
    }),
    ...(port && { metricsPort: String(port) }),
  };
}

/** A tunnel has one route for all its instances, so their routers must have one address. */
function place(context: CommandContext, settings: Settings, agents: readonly Agent[]) {
  if (agents.length === 0)
    fail(
      "no connected agent has a router, which the tunnel sends requests to; restart one or two agents " +
        "with --router 127.0.0.1:8080 (or RIMROCK_AGENT_ROUTER), which keeps their tasks, and run this command again",
    );
  let { program } = settings;
  if (program === undefined && !agents.some(runsImages)) {
    if (settings.image !== undefined)
      fail("no agent with a router can run images; install Docker on one, or use --program");
    program = "cloudflared";
    warn(
      context,
      "no agent with a router can run images, so cloudflared must be installed in the PATH of their machines; --program names another path",
    );
  }
  const machines = machinesByRouter(program === undefined ? agents.filter(runsImages) : agents);
  const [largest] = [...machines].sort(([a, x], [b, y]) => y.size - x.size || (a < b ? -1 : 1));
  const kept = machines.has(settings.router ?? "") ? settings.router : undefined;
  const router = kept ?? largest?.[0] ?? fail("no agent reports a valid router address");
  if (settings.router !== undefined && kept === undefined)
    warn(
      context,
      `no agent has a router at ${settings.router} now; update the route at Cloudflare`,
    );
  const instances = Math.min(INSTANCES, machines.get(router)?.size ?? 1);
  if (instances < INSTANCES)
    warn(
      context,
      `only one suitable machine has a router at ${router}, so the tunnel is down while it restarts; add a second, and run this command again`,
    );
  return { ...settings, program, router, instances };
}

/** Undefined keeps the stored token. No message quotes the input. */
async function readToken(
  context: CommandContext,
  { "from-file": file, plan }: Values,
  { isStored }: { readonly isStored: boolean },
): Promise<string | undefined> {
  if (plan && file === undefined && context.keyboard.isTerminal) return undefined;
  const prompt = `Tunnel token${isStored ? " (Enter keeps the stored one)" : ""}: `;
  if (file !== undefined && tunnelIdOf(file))
    failUsage("--from-file takes the name of a file, not the token");
  const text =
    file === undefined || file === "-"
      ? Buffer.from(await readHidden(context, { prompt, bytesMax: SECRET_BYTES })).toString()
      : await readText(context, file, SECRET_BYTES);
  // The dashboard shows the token as the last word of a command.
  const token = text.trim().split(/\s+/).at(-1) ?? "";
  if (token === "" && file === undefined && (isStored || plan)) return undefined;
  return tunnelIdOf(token)
    ? token
    : fail(
        `the input is ${token ? "not a tunnel token" : "empty"}; copy the text that starts ` +
          "with eyJ from the tunnel's install command in Cloudflare's dashboard",
      );
}
