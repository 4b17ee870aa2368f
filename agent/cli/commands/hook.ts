/** `rimrock hook`: webhooks. No command shows a URL, and only `add` the signing secret. */

import { HOOK_NAME, type ListedHook } from "../../../worker/protocol/records/hooks.ts";
import { confirmOrFail, printDone, yesFlag } from "../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  fail,
  failUsage,
  oneOperand,
} from "../toolkit/command.ts";
import { concernFlags } from "../toolkit/concern-flags.ts";
import { readHidden } from "../toolkit/hidden-input.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";
import { withWholeIds } from "../toolkit/list/search.ts";
import { counted, printable } from "../toolkit/print.ts";

const operands = { kind: "words", placeholder: "NAME" } as const;

const add = defineCommand({
  name: "hook add",
  summary: "Send events to a URL, such as a chat's webhook",
  description: `Each event is one signed POST, repeated until the receiver takes it. The signing secret is
printed once. If the URL is a secret too, give - to enter it at a prompt or through a pipe.

The hook gets the events that you may see, and stops when your credential does.`,
  flags: {
    on: {
      kind: "texts",
      placeholder: "TYPE",
      help: "a type like task.failed, a subject like agent, or *",
    },
    ...concernFlags,
    name: { kind: "text", placeholder: "NAME", help: "the hook's name; random without it" },
  },
  operands: { kind: "words", placeholder: "URL" },
  examples: [
    "rimrock hook add https://example.com/rimrock --on task.failed --role web",
    "rimrock hook add - --name chat --on agent.unreachable,hook.disabled",
  ],
  run: async ({ on, name, role, framework, agent, task }, context) => {
    const given = oneOperand(context, "give one URL, or - to enter it");
    if (on.length === 0) failUsage("name the events, like --on task.failed");
    const url = given === "-" ? await readUrl(context) : given;
    const types = on.flatMap((text) => text.split(",")).map((type) => type.trim());
    const named = await withWholeIds(context.operator, { framework, agent, task });
    const added = await context.operator.hooks.add({ url, types, name, role, ...named });
    if (!context.json) {
      context.terminal.err(
        `${added.name} sends to ${added.origin}; try it: rimrock hook test ${added.name}\n`,
      );
      context.terminal.err("Its signing secret is shown only now:\n");
    }
    return printDone(context, added.secret, added);
  },
});

async function readUrl(context: CommandContext): Promise<string> {
  return new TextDecoder()
    .decode(await readHidden(context, { prompt: "URL: ", bytesMax: 8_000 }))
    .trim();
}

const list = defineList({
  name: "hook list",
  changedBy: ["hook"],
  summary: "List the hooks and how their deliveries go",
  examples: ["rimrock hook list", "rimrock hook list --json"],
  run: async (_values, context) =>
    printListing(context, {
      items: (await context.operator.hooks.list()).hooks,
      columns: {
        NAME: ({ name }) => name,
        TO: ({ origin }) => origin,
        ON: filterText,
        OWNER: ({ owner = "-" }) => owner,
        DELIVERED: ({ delivered, gaps }) =>
          gaps === 0 ? String(delivered) : `${delivered} (${counted(gaps, "gap")})`,
        STATE: stateText,
      },
      empty: "there are no hooks: rimrock hook add URL --on task.failed",
    }),
});

function filterText({ types, role, framework, agent, task }: ListedHook): string {
  const concerns = Object.entries({ role, framework, agent, task }).filter(([, value]) => value);
  return [types.join(","), ...concerns.map((pair) => pair.join("="))].join(" ");
}

function stateText({ disabled, failure, rejected }: ListedHook): string {
  if (disabled) return `disabled since ${disabled.since}: ${disabled.reason}`;
  if (failure) return `failing since ${failure.since}: ${failure.problem}`;
  if (!rejected) return "active";
  const { count, type, time, problem } = rejected;
  return `active; dropped ${counted(count, "event")}, last ${type} at ${time}: ${problem}`;
}

const test = defineCommand({
  name: "hook test",
  summary: "Send a test message, and show the receiver's status",
  operands,
  examples: ["rimrock hook test chat"],
  run: async (_values, context) => {
    const attempt = await context.operator.hooks.test(nameIn(context));
    if (attempt.delivered || context.json)
      printDone(context, `delivered: the receiver answered ${attempt.status}`, attempt);
    return attempt.delivered ? 0 : fail(attempt.problem);
  },
});

const enable = defineCommand({
  name: "hook enable",
  summary: "Resume a disabled hook, or retry a failing one now",
  description: `It goes on where it has stopped. If its owner has lost access, you become the owner, and
its receiver gets the events that you may see.`,
  flags: { skip: { kind: "switch", help: "drop the events that it has not delivered yet" } },
  operands,
  examples: ["rimrock hook enable chat", "rimrock hook enable chat --skip"],
  run: async ({ skip }, context) => {
    const name = nameIn(context);
    await context.operator.hooks.enable(name, { skip });
    const hook = await context.operator.hooks.get(name);
    const view = hook.owner ? `, and sends what ${printable(hook.owner)} may see` : "";
    return printDone(context, `${name} is enabled${view}`, hook);
  },
});

const disable = defineCommand({
  name: "hook disable",
  summary: "Pause a hook",
  operands,
  examples: ["rimrock hook disable chat"],
  run: async (_values, context) => {
    const name = nameIn(context);
    await context.operator.hooks.disable(name);
    return printDone(context, `${name} is disabled`, { name });
  },
});

const remove = defineCommand({
  name: "hook remove",
  summary: "Remove a hook, with its secret",
  flags: yesFlag,
  operands,
  examples: ["rimrock hook remove chat"],
  run: async ({ yes }, context) => {
    const name = nameIn(context);
    if (!yes)
      await confirmOrFail(context, `Remove ${name}? Its URL and secret cannot be recovered.`);
    await context.operator.hooks.remove(name);
    return printDone(context, `${name} is removed`, { name });
  },
});

export const hookCommands = [add, list, test, enable, disable, remove];

/** A URL in place of the name must not travel in a request's path. */
function nameIn(context: CommandContext): string {
  const usage = "name one hook; rimrock hook list shows the names";
  const name = oneOperand(context, usage);
  return HOOK_NAME.test(name) ? name : failUsage(usage);
}
