/** `rimrock fleet`: machines that start when work waits, and stop when they are idle. */

import type { ListedFleet } from "../../../../worker/protocol/fleets/fleets.ts";
import { FLEET_PROBLEMS } from "../../../../worker/protocol/records/fleet-problems.ts";
import { formatAmounts } from "../../../../worker/std/readable.ts";
import { confirmOrFail, printDone, yesFlag } from "../../toolkit/change.ts";
import { type CommandContext, defineCommand, oneOperand } from "../../toolkit/command.ts";
import { defineList } from "../../toolkit/list/list-command.ts";
import { printListing } from "../../toolkit/list/listing.ts";
import { printable } from "../../toolkit/terminal/print.ts";
import { check, serve } from "./serve.ts";

const operands = { kind: "words", placeholder: "FLEET" } as const;

const list = defineList({
  name: "fleet list",
  // Hours and reasons change without an event.
  changedBy: [],
  summary: "List the fleets, why each machine is on, and the hours used",
  examples: ["rimrock fleet list", "rimrock fleet list --json"],
  run: async (_values, context) => {
    const { fleets } = await context.operator.fleets.list();
    printListing(context, {
      items: fleets.map((fleet) => ({ name: fleet.spec.name, ...fleet })),
      columns: {
        NAME: ({ name }) => name,
        STATE: ({ state }) => state,
        ON: ({ spec, machines }) =>
          `${machines.filter(({ state }) => state !== "OFF").length} of ${spec.max ?? spec.machines?.length}`,
        HOURS: ({ hours }) => hours.toFixed(2),
        SIZE: ({ size }) => formatAmounts(size),
        "RUNNER SEEN": ({ last_sync }) => last_sync,
      },
      wide: { ROLES: ({ spec }) => (spec.roles ? spec.roles.join(",") || "none" : "any") },
      empty: "there are no fleets; see: rimrock fleet serve --help",
    });
    if (!context.json && ["table", "wide"].includes(context.output?.form ?? "table"))
      printDetails(context, fleets);
    return 0;
  },
});

function printDetails(context: CommandContext, fleets: readonly ListedFleet[]): void {
  const items = fleets.flatMap(({ spec, machines }) =>
    machines.map((machine) => ({ ...machine, fleet: spec.name })),
  );
  if (items.length > 0) {
    context.terminal.out("\n");
    printListing(context, {
      items,
      columns: {
        MACHINE: ({ name }) => name,
        FLEET: ({ fleet }) => fleet,
        STATE: ({ state }) => state,
        SINCE: ({ since }) => since,
        HOURS: ({ hours }) => hours.toFixed(2),
        WHY: ({ why }) => why,
      },
      wide: { AGENT: ({ agent_id = "-" }) => agent_id },
      empty: "",
    });
  }
  const lines = fleets.flatMap(({ spec, problems }) =>
    problems.map(({ kind, message }) => {
      // A newer master may know more kinds.
      const sentence = FLEET_PROBLEMS[kind]?.sentence ?? "Fleet {name}";
      return printable(`${sentence.replace("{name}", spec.name)}: ${message}`);
    }),
  );
  if (lines.length > 0) context.terminal.out(`\n${lines.join("\n")}\n`);
}

const pause = defineCommand({
  name: "fleet pause",
  summary: "Keep a fleet from starting machines; idle ones still stop",
  operands,
  examples: ["rimrock fleet pause cloud"],
  run: async (_values, context) => {
    const name = nameIn(context);
    await context.operator.fleets.pause(name);
    return printDone(context, `fleet ${name} is paused, and starts no machines`, { name });
  },
});

const resume = defineCommand({
  name: "fleet resume",
  summary: "Let a fleet start machines again, also right after failed starts",
  description: `It also forgets stopping machines that "list" omitted while they were on. Stop those yourself first.`,
  operands,
  examples: ["rimrock fleet resume cloud"],
  run: async (_values, context) => {
    const name = nameIn(context);
    await context.operator.fleets.resume(name);
    return printDone(context, `fleet ${name} may start machines`, { name });
  },
});

const remove = defineCommand({
  name: "fleet delete",
  summary: "Stop a fleet's machines once they are idle, and delete it",
  description: `Its machines take no new work. Keep its runner running until "rimrock fleet list" shows that they
have stopped, and then remove the fleet from the runner's file. "rimrock fleet resume" cancels
the deletion.`,
  flags: {
    force: { kind: "switch", help: "delete it at once, and leave its machines on" },
    ...yesFlag,
  },
  operands,
  examples: ["rimrock fleet delete cloud"],
  run: async ({ force, yes }, context) => {
    const name = nameIn(context);
    if (force) return await forget(context, name, { yes });
    if (!yes) await confirmOrFail(context, `Stop the machines of fleet ${name}, and delete it?`);
    await context.operator.fleets.remove(name);
    const next = "once its runner has stopped its machines, remove it from the runner's file";
    return printDone(context, `deleting fleet ${name}; ${next}`, { name });
  },
});

async function forget(
  context: CommandContext,
  name: string,
  { yes }: { readonly yes: boolean },
): Promise<number> {
  const { fleets } = await context.operator.fleets.list();
  const { machines = [] } = fleets.find(({ spec }) => spec.name === name) ?? {};
  const on = machines.filter(({ state }) => state !== "OFF").map((it) => it.name);
  if (!yes) await confirmOrFail(context, `Delete fleet ${name}, and leave its machines on?`);
  await context.operator.fleets.remove(name, { force: true });
  const next = on.length > 0 ? `; stop these machines yourself: ${on.join(", ")}` : "";
  return printDone(context, `deleted fleet ${name}${next}`, { name, machines: on });
}

export const fleetCommands = [serve, check, list, pause, resume, remove];

function nameIn(context: CommandContext): string {
  return oneOperand(context, "specify one fleet; see: rimrock fleet list");
}
