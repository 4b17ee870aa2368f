/** The command line of `npm run deploy`. */
import { domainToASCII } from "node:url";
import { readAccess } from "../../worker/config/access.ts";
import {
  CLUSTER_NAME as DNS_LABEL,
  JURISDICTIONS,
  LOCATIONS,
} from "../../worker/protocol/deployment.ts";
import { type Flags, type FlagValues, failUsage, orFail } from "../cli/toolkit/command.ts";
import { flagLines } from "../cli/toolkit/help.ts";
import { describeArgumentError, valuesOf } from "../cli/toolkit/parse.ts";
import { spellingsOf, splitArguments } from "../options/arguments.ts";
import type { Ports } from "./ports.ts";

const FLAGS = {
  location: { kind: "text", placeholder: "REGION", choices: LOCATIONS, help: "run near" },
  jurisdiction: {
    kind: "text",
    placeholder: "AREA",
    choices: JURISDICTIONS,
    help: "run and store only within",
  },
  name: {
    kind: "text",
    placeholder: "NAME",
    help: "the Worker's name (default: that in wrangler.toml)",
  },
  domain: {
    kind: "texts",
    placeholder: "HOST",
    help: "add a host name in one of the account's zones",
  },
  subdomain: {
    kind: "text",
    placeholder: "NAME",
    help: "register NAME.workers.dev, if the account has no such address",
  },
  open: {
    kind: "text",
    placeholder: "[REALMS]",
    help: "need no credentials at all, or in some of readonly,readwrite,frameworks,agents",
  },
  close: { kind: "switch", help: "require credentials everywhere" },
  history: {
    kind: "switch",
    help: "keep history in the Neon database of the variable DATABASE_URL",
  },
  "rotate-secret": {
    kind: "switch",
    help: "also add a new root secret, and print a new administrator's token",
  },
  "retire-secret": {
    kind: "switch",
    help: "only remove the older root secret, once nothing needs it",
  },
  force: { kind: "switch", help: "with --retire-secret: remove it even if something needs it" },
  "dry-run": { kind: "switch", help: "show every step and build the Worker, but change nothing" },
  help: { kind: "switch", short: "h", help: "show this help" },
} as const satisfies Flags;

export type Options = FlagValues<typeof FLAGS>;

export const HELP = `Deploy the control plane to your Cloudflare account, or upgrade it.

Usage: npm run deploy -- [flags]

The first run needs a location or a jurisdiction, and asks if no flag gives one. Neither can be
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
  for (const flag of Object.keys(FLAGS).flatMap(spellingsOf)) {
    const value = environment[`npm_config_${flag.replace("-", "_")}`];
    // People set `force` for npm itself, and losing ours does no harm.
    if (!value || value === "false" || flag === "force") continue;
    failUsage(
      `npm kept --${flag} for itself. Put -- before the flags: npm run deploy -- --${flag}`,
    );
  }
}

function refuseContradictions(flags: readonly string[]): void {
  if (flags.includes("open") && flags.includes("close"))
    failUsage("give --open or --close, not both");
  if (flags.includes("retire-secret")) {
    const other = flags.find(
      (flag) => !["retire-secret", "force", "name", "dry-run", "help"].includes(flag),
    );
    if (other !== undefined)
      failUsage(`--retire-secret deploys nothing, so it takes no --${other}`);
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
