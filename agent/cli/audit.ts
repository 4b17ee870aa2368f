import type * as rimrock from "../../worker/protocol/rimrock/operator.ts";
import { defineCommand } from "./command.ts";
import { printJson, printListing } from "./print.ts";

export const audit = defineCommand({
  name: "audit",
  summary: "List operators' changes, with time, author, and old and new values",
  description: `The newest first. A cluster remembers the last thousand calls that changed something: quotas,
weights, priorities, the policy, reservations and volumes, maintenance, agents that are drained or
gone, tasks that are killed, frameworks that are torn down.`,
  flags: {
    limit: {
      kind: "integer",
      placeholder: "N",
      help: "how many calls at most",
      minimum: 1,
      maximum: 1_000,
      fallback: 20,
    },
  },
  examples: ["rimrock audit", "rimrock audit --limit 1000 --json"],
  run: async ({ limit }, context) => {
    const answer = "rimrock.operator.Audit";
    const { entries = [] } = await context.operator.get({ path: `/audit?limit=${limit}`, answer });
    const plain = entries.map(plainEntry);
    if (context.json) return printJson(context, plain);
    return printListing(context, {
      items: plain.flatMap(lines),
      columns: {
        TIME: ({ time }) => time,
        WHO: ({ who }) => who,
        CALL: ({ call }) => call,
        WHAT: ({ what }) => what,
        BEFORE: ({ before }) => before,
        AFTER: ({ after }) => after,
      },
      empty: "no operator has changed anything yet",
    });
  },
});

function plainEntry(entry: rimrock.AuditEntry) {
  return {
    number: Number(entry.number),
    time: new Date(entry.time * 1_000).toISOString(),
    principal: entry.principal ?? null,
    call: entry.call,
    changes: entry.changes ?? [],
    changes_left_out: entry.changes_left_out ?? 0,
  };
}

/** One line per change, without the cells that repeat the line above. */
function lines({
  time,
  principal,
  call,
  changes,
  changes_left_out,
}: ReturnType<typeof plainEntry>) {
  const head = { time, who: principal ?? "-", call };
  const rest = { time: "", who: "", call: "" };
  const rows = changes.map(({ subject, field, before = "-", after = "-" }) => {
    return { what: `${subject}: ${field}`, before, after };
  });
  if (rows.length === 0) rows.push({ what: "nothing", before: "", after: "" });
  if (changes_left_out > 0) {
    rows.push({ what: `and ${changes_left_out} more`, before: "", after: "" });
  }
  return rows.map((line, at) => ({ ...(at === 0 ? head : rest), ...line }));
}
