/** The command line of `npm run deploy`. */
import { domainToASCII } from "node:url";
import { readAccess } from "../../worker/config/access.ts";
import {
  CLUSTER_NAME as DNS_LABEL,
  JURISDICTIONS,
  LOCATIONS,
} from "../../worker/protocol/deployment.ts";
import { type Flags, type FlagValues, failUsage, orFail } from "../cli/toolkit/command.ts";
import { flagLines } from "../cli/toolkit/command-line/help.ts";
import { describeArgumentError, valuesOf } from "../cli/toolkit/command-line/parse.ts";
import { spellingsOf, splitArguments } from "../options/arguments.ts";
import type { Ports } from "./ports.ts";

const FLAGS = {
  location: {
    kind: "text",
    placeholder: "REGION",
    choices: LOCATIONS,
    help: "run the control plane in or near this region",
  },
  jurisdiction: {
    kind: "text",
    placeholder: "AREA",
    choices: JURISDICTIONS,
    help: "run the control plane and store its data only in this jurisdiction",
  },
  name: {
    kind: "text",
    placeholder: "NAME",
    help: "the Worker's name (default: the name in wrangler.toml)",
  },
  domain: {
    kind: "texts",
    placeholder: "HOST",
    help: "serve at this hostname, which must be in one of the account's DNS zones",
  },
  subdomain: {
    kind: "text",
    placeholder: "NAME",
    help: "register NAME.workers.dev, if the account has no such address",
  },
  open: {
    kind: "text",
    placeholder: "[REALMS]",
    help: "disable authentication, entirely or for some of: readonly,readwrite,frameworks,agents",
  },
  close: { kind: "switch", help: "require authentication for all requests" },
  history: {
    kind: "switch",
    help: "store history in the Neon PostgreSQL database at $DATABASE_URL",
  },
  images: {
    kind: "switch",
    help: "store built images and large files in an R2 bucket; the account must have R2 enabled",
  },
  free: {
    kind: "switch",
    help: "accept the limits of Cloudflare's Free plan, if the account is on it",
  },
  "rotate-secret": {
    kind: "switch",
    help: "deploy with a new root secret (the key for tokens and secrets), and print a new admin token",
  },
  "retire-secret": {
    kind: "switch",
    help: "remove the previous root secret if nothing depends on it; does not deploy",
  },
  force: {
    kind: "switch",
    help: "with --retire-secret: remove it even if tokens or secrets depend on it",
  },
  "no-check": { kind: "switch", help: "do not run `rimrock cluster check` at the end" },
  "dry-run": { kind: "switch", help: "show every step and build the Worker, but change nothing" },
  help: { kind: "switch", short: "h", help: "show this help" },
} as const satisfies Flags;

export type Options = FlagValues<typeof FLAGS>;

export const HELP = `Deploy the control plane to your Cloudflare account, or upgrade it.

Usage: npm run deploy -- [flags]

The first run needs a location or a jurisdiction, and prompts if no flag sets one. Neither can be
changed later. Later runs keep the state, secrets, variables and addresses.
See docs/guides/deploying.md.

Flags:
${flagLines(FLAGS).join("\n")}`;

export function parseOptions(args: readonly string[], environment: Ports["environment"]): Options {
  refuseSwallowedFlags(environment);
  const completed = args.map((word, at) =>
    word === "--open" && (args[at + 1] ?? "-").startsWith("-") ? "--open=yes" : word,
  );
  const split = splitArguments(completed, FLAGS, /^-/);
  if (!split.ok) failUsage(describeArgumentError(split.error, FLAGS));
  const { given, words, argv = [] } = split.value;
  const [word] = [...words, ...argv];
  if (word !== undefined) failUsage(`unexpected "${word}". Usage: npm run deploy -- [flags]`);
  refuseContradictions([...given.keys()]);
  // `valuesOf` builds the values from this table, so the types match.
  const options = orFail(valuesOf(FLAGS, given), failUsage) as Options;
  for (const flag of ["name", "subdomain"] as const) {
    const text = options[flag];
    if (text === undefined || DNS_LABEL.test(text)) continue;
    failUsage(
      `--${flag} takes up to 63 lower-case letters, digits and inner hyphens, not "${text}"`,
    );
  }
  readAccess({ RIMROCK_OPEN: options.open }, (_, message) => failUsage(`--open ${message}`));
  return { ...options, domain: [...new Set(options.domain.map(parseHost))] };
}

/** Without `--`, npm keeps a flag for itself: `npm run deploy --dry-run` would deploy. */
function refuseSwallowedFlags(environment: Ports["environment"]): void {
  for (const flag of Object.keys(FLAGS).flatMap((it) => spellingsOf(it))) {
    const value = environment[`npm_config_${flag.replace("-", "_")}`];
    // People set `force` for npm itself, and losing ours does no harm.
    if (!value || value === "false" || flag === "force") continue;
    failUsage(
      `npm consumed --${flag} instead of passing it on. Put -- before the flags: npm run deploy -- --${flag}`,
    );
  }
}

function refuseContradictions(flags: readonly string[]): void {
  if (flags.includes("open") && flags.includes("close"))
    failUsage("use --open or --close, not both");
  if (flags.includes("free") && flags.includes("images"))
    failUsage("--images needs the Workers Paid plan, so it cannot be combined with --free");
  if (flags.includes("retire-secret")) {
    const other = flags.find(
      (flag) => !["retire-secret", "force", "name", "dry-run", "help"].includes(flag),
    );
    if (other !== undefined)
      failUsage(`--retire-secret does not deploy, so it cannot be combined with --${other}`);
  } else if (flags.includes("force")) failUsage("--force needs --retire-secret");
}

function parseHost(text: string): string {
  const bare = text.replace(/^https:\/\/|[./]$/g, "");
  const host = /[/\\?#]/.test(bare) ? "" : domainToASCII(bare);
  const labels = host.split(".");
  if (
    labels.length > 1 &&
    labels.every((label) => DNS_LABEL.test(label)) &&
    !/\.(?:workers\.dev|\d+)$/.test(host)
  )
    return host;
  return failUsage(
    `--domain takes a host name of your own, such as mesos.example.com, not "${text}"`,
  );
}
