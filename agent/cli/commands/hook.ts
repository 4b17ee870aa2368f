/** `rimrock hook`: webhooks. No command shows a URL, and only `create` the signing secret. */

import { HOOK_NAME, hookFormats, type ListedHook } from "../../../worker/protocol/records/hooks.ts";
import { confirmOrFail, printDone, yesFlag } from "../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  fail,
  failUsage,
  oneOperand,
} from "../toolkit/command.ts";
import { concernFlags } from "../toolkit/command-line/concern-flags.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";
import { withWholeIds } from "../toolkit/list/search.ts";
import { readHidden } from "../toolkit/terminal/hidden-input.ts";
import { counted, printable } from "../toolkit/terminal/print.ts";

const operands = { kind: "words", placeholder: "NAME" } as const;

const PAGERDUTY_URL = "https://events.pagerduty.com/v2/enqueue";

const add = defineCommand({
  name: "hook create",
  summary: "Create a webhook that sends cluster events to a URL",
  description: `Each event is sent as a signed POST request, and retried if delivery fails. After three days of
failures, the webhook is disabled.

With --on alerts, it reports all that needs an operator, such as when a service or a machine goes
down, and when it is back.

The signing secret is printed only once. If the URL itself is secret, pass "-" to read it from a
prompt or standard input. The webhook receives only the events that you have permission to see,
and stops when your credential expires or is revoked. It sends a warning two weeks before the
expiry. A webhook that the administrator creates belongs to the cluster, and never expires.

With --format pagerduty, the integration key is read from a prompt or standard input, and the URL
is optional. The events that resolve the chosen alerts are added to --on.`,
  flags: {
    on: {
      kind: "texts",
      placeholder: "TYPE",
      help: "alerts, an event type (task.failed), a category (agent), or * for all",
    },
    ...concernFlags,
    format: {
      kind: "text",
      placeholder: "FORMAT",
      help: "json (default), slack, discord or pagerduty",
    },
    name: {
      kind: "text",
      placeholder: "NAME",
      help: "name of the webhook (default: a random name)",
    },
  },
  operands: { kind: "words", placeholder: "URL" },
  examples: [
    "rimrock hook create https://example.com/rimrock --on task.failed --team web",
    "rimrock hook create - --name chat --format slack --on alerts",
    "rimrock hook create --format pagerduty --on alerts",
  ],
  run: async ({ on, name, format, role, framework, agent, task }, context) => {
    if (format !== undefined && !hookFormats.some((known) => known === format))
      failUsage(`--format must be one of ${hookFormats.join(", ")}`);
    if (on.length === 0)
      failUsage("--on is required: specify the events to send, such as --on task.failed");
    const receiver =
      format === "pagerduty" ? await readPagerDuty(context) : { url: await readUrl(context) };
    const types = on.flatMap((text) => text.split(",")).map((type) => type.trim());
    const named = await withWholeIds(context.operator, { framework, agent, task });
    const added = await context.operator.hooks.add({
      ...receiver,
      format,
      types,
      name,
      role,
      ...named,
    });
    const done = `added webhook ${added.name}, which sends to ${added.origin}; test it with: rimrock hook test ${added.name}`;
    // These services do not check signatures.
    if (format !== undefined && format !== "json") return printDone(context, done, added);
    if (!context.json) {
      context.terminal.err(`${done}\n`);
      context.terminal.err("Save its signing secret now; it cannot be shown again:\n");
    }
    return printDone(context, added.secret, added);
  },
});

async function readUrl(context: CommandContext): Promise<string> {
  const given = oneOperand(
    context,
    'specify one URL, or "-" to read it from a prompt or standard input',
  );
  return given === "-" ? await readLine(context, "URL: ") : given;
}

async function readPagerDuty(
  context: CommandContext,
): Promise<{ readonly url: string; readonly routing_key: string }> {
  const [url = PAGERDUTY_URL, ...more] = context.operands.words;
  if (more.length > 0 || !URL.canParse(url))
    failUsage(
      "specify one URL or none; the integration key is read from a prompt or standard input",
    );
  return { url, routing_key: await readLine(context, "Integration key: ") };
}

async function readLine(context: CommandContext, prompt: string): Promise<string> {
  return new TextDecoder().decode(await readHidden(context, { prompt, bytesMax: 8_000 })).trim();
}

const list = defineList({
  name: "hook list",
  changedBy: ["hook"],
  summary: "List the webhooks and their delivery status",
  examples: ["rimrock hook list", "rimrock hook list --json"],
  run: async (_values, context) =>
    printListing(context, {
      items: (await context.operator.hooks.list()).hooks,
      columns: {
        NAME: ({ name }) => name,
        DESTINATION: ({ origin, format }) => (format ? `${origin} (${format})` : origin),
        EVENTS: filterText,
        OWNER: ({ owner = "-" }) => owner,
        DELIVERED: ({ delivered, gaps }) =>
          gaps === 0 ? String(delivered) : `${delivered} (${counted(gaps, "gap")})`,
        STATE: stateText,
      },
      empty: "there are no webhooks; create one with: rimrock hook create URL --on task.failed",
    }),
});

function filterText({ types, role, framework, agent, task }: ListedHook): string {
  const concerns = Object.entries({ role, framework, agent, task }).filter(([, value]) => value);
  return [types.join(","), ...concerns.map((pair) => pair.join("="))].join(" ");
}

function stateText({ disabled, failure, rejected, expires }: ListedHook): string {
  if (disabled) return `disabled since ${disabled.since}: ${disabled.reason}`;
  if (failure) return `failing since ${failure.since}: ${failure.problem}`;
  const active = expires ? `active until ${expires}` : "active";
  if (!rejected) return active;
  const { count, type, time, problem } = rejected;
  return `${active}; dropped ${counted(count, "rejected event")}, most recently ${type} at ${time}: ${problem}`;
}

const test = defineCommand({
  name: "hook test",
  summary: "Send a test event to a webhook, and show the response status",
  operands,
  examples: ["rimrock hook test chat"],
  run: async (_values, context) => {
    const attempt = await context.operator.hooks.test(nameIn(context));
    if (attempt.delivered || context.json)
      printDone(context, `delivered: the receiver responded with HTTP ${attempt.status}`, attempt);
    return attempt.delivered ? 0 : fail(attempt.problem);
  },
});

const enable = defineCommand({
  name: "hook enable",
  summary: "Resume a disabled webhook, retry a failing one now, or take one over",
  description: `Delivery resumes with the first undelivered event. If the webhook's owner has lost access, or with
--take-over, you become the owner. The webhook then receives the events that you have permission to
see, until your token expires. If you are the administrator, it belongs to the cluster, and never
expires.`,
  flags: {
    skip: { kind: "switch", help: "discard the undelivered events, and send only new ones" },
    "take-over": { kind: "switch", help: "become the owner, even if the current one has access" },
  },
  operands,
  examples: ["rimrock hook enable chat", "rimrock hook enable chat --skip"],
  run: async ({ skip, "take-over": takeOver }, context) => {
    const name = nameIn(context);
    await context.operator.hooks.enable(name, { skip, takeOver });
    const hook = await context.operator.hooks.get(name);
    const view = hook.owner
      ? `, and sends the events that ${printable(hook.owner)} has permission to see`
      : "";
    const end = hook.expires ? `; it stops at ${hook.expires}, with that user's token` : "";
    const term = hook.cluster_owned ? "; it belongs to the cluster, and never expires" : end;
    return printDone(context, `webhook ${name} is enabled${view}${term}`, hook);
  },
});

const disable = defineCommand({
  name: "hook disable",
  summary: "Pause a webhook's deliveries",
  description: `"rimrock hook enable" resumes with the first undelivered event. Events that the cluster drops
from its event log in the meantime are never delivered.`,
  operands,
  examples: ["rimrock hook disable chat"],
  run: async (_values, context) => {
    const name = nameIn(context);
    await context.operator.hooks.disable(name);
    return printDone(context, `webhook ${name} is disabled`, { name });
  },
});

const remove = defineCommand({
  name: "hook delete",
  summary: "Delete a webhook and its signing secret",
  flags: yesFlag,
  operands,
  examples: ["rimrock hook delete chat"],
  run: async ({ yes }, context) => {
    const name = nameIn(context);
    if (!yes)
      await confirmOrFail(
        context,
        `Remove webhook ${name}? Its URL and signing secret cannot be recovered.`,
      );
    await context.operator.hooks.remove(name);
    return printDone(context, `removed webhook ${name}`, { name });
  },
});

export const hookCommands = [add, list, test, enable, disable, remove];

/** A URL in place of the name must not travel in a request's path. */
function nameIn(context: CommandContext): string {
  const usage = "specify one webhook name; see: rimrock hook list";
  const name = oneOperand(context, usage);
  return HOOK_NAME.test(name) ? name : failUsage(usage);
}
