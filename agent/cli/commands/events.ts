/** `rimrock events`: the latest events, and new ones as they happen. */

import type { EventParameters, PageParameters } from "../../../worker/protocol/http/records.ts";
import type { EventFilter } from "../../../worker/protocol/records/event-filter.ts";
import { describeEvent } from "../../../worker/protocol/records/event-text.ts";
import type { ClusterEvent } from "../../../worker/protocol/records/events.ts";
import { newsTypes } from "../../../worker/protocol/records/events.ts";
import { type CommandContext, defineCommand, failUsage } from "../toolkit/command.ts";
import { concernFlags } from "../toolkit/command-line/concern-flags.ts";
import { untilInterrupted } from "../toolkit/connection/following.ts";
import { withWholeIds } from "../toolkit/list/search.ts";
import { type Colour, paint, printable } from "../toolkit/terminal/print.ts";

const LATEST = 20;
const PAGE_SIZE = 1_000;

export const events = defineCommand({
  name: "events",
  summary: "Show recent cluster events, or follow new ones",
  description: `Prints one event per line, oldest first; with --json, one JSON object per line. Offer, usage and
task.completed events are hidden unless --type selects them. --follow reconnects automatically
after a lost connection, and exits with an error if it has missed events.`,
  flags: {
    follow: { kind: "switch", short: "f", help: "keep printing new events until Ctrl-C" },
    type: {
      kind: "texts",
      placeholder: "TYPE",
      help: "event type (task.failed), category (agent), alerts, or * for all",
    },
    ...concernFlags,
    since: {
      kind: "text",
      placeholder: "TIME",
      help: "show all events since TIME (a timestamp, or an age like 2h)",
    },
    limit: {
      kind: "integer",
      placeholder: "N",
      minimum: 0,
      help: `number of past events to show (default ${LATEST}, unless --since is set)`,
    },
    after: {
      kind: "text",
      placeholder: "NUMBER",
      help: "with --follow, resume after the event with this number",
    },
  },
  examples: [
    "rimrock events",
    "rimrock events --follow --type task.failed --team web",
    "rimrock events --type alerts --since 1d",
    "rimrock events --since 1h --json",
  ],
  run: async ({ follow, type, role, framework, agent, task, since, limit, after }, context) => {
    if (after !== undefined && (!follow || since !== undefined || limit !== undefined))
      failUsage("--after requires --follow, and cannot be combined with --since or --limit");
    const types = type.length > 0 ? type : newsTypes;
    const named = await withWholeIds(context.operator, { framework, agent, task });
    const filter = { types, role, ...named };
    const count = limit ?? (since === undefined ? LATEST : Number.POSITIVE_INFINITY);
    const readAt = after ?? (await printPast(context, { ...filter, since }, count));
    if (follow) await printNew(context, { ...filter, after: readAt });
    return 0;
  },
});

/** Returns the cursor at which they were read. */
async function printPast(
  context: CommandContext,
  filter: EventFilter & PageParameters,
  count: number,
): Promise<string | undefined> {
  const past: ClusterEvent[] = [];
  let [cursor, readAt]: (string | undefined)[] = [];
  while (past.length < count) {
    const limit = Math.min(count - past.length, PAGE_SIZE);
    const page = await context.operator.records.searchEvents({ ...filter, cursor, limit });
    past.push(...page.events);
    readAt ??= page.readAt;
    cursor = page.next;
    if (cursor === undefined) break;
  }
  if (count > 0 && past.length === 0) context.terminal.err("no events match\n");
  for (const event of past.toReversed()) printEvent(context, event);
  return readAt;
}

async function printNew(context: CommandContext, parameters: EventParameters): Promise<void> {
  await untilInterrupted(context, async (options) => {
    for await (const event of context.operator.records.events(parameters, options))
      printEvent(context, event);
  });
}

function printEvent({ terminal, json }: CommandContext, event: ClusterEvent): void {
  const { time, number, type } = event;
  const cells = [
    paint(terminal, "dim", `${time} ${String(number).padStart(6)}`),
    paint(terminal, colourOf(type), type.padEnd(22)),
    printable(describeEvent(event)),
  ];
  terminal.out(`${json ? JSON.stringify(event) : cells.join("  ")}\n`);
}

function colourOf(type: string): Colour {
  return /failed|error|lost|dropped|unreachable|obstructed/.test(type) ? "red" : "cyan";
}
