import type * as rimrock from "../../../worker/protocol/rimrock/operator.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";

export const audit = defineList({
  name: "audit",
  changedBy: ["audit"],
  summary: "List changes and refused calls, with time, author, and old and new values",
  description: `The newest first. A cluster remembers the last thousand calls that changed something: quotas,
weights, priorities, the policy, reservations and volumes, maintenance, agents that are drained or
gone, tasks that are killed, frameworks that are torn down, credentials. It also remembers a
thousand commands to services, jobs and runs, such as deploys and deletions, and a thousand refusals.`,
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
    const { entries = [] } = await context.operator.records.audit({ limit });
    const plain = entries.map(plainEntry);
    const empty = "no operator has changed anything yet";
    if (context.json || context.output?.form === "template")
      return printListing(context, { items: plain, columns: {}, empty });
    return printListing(context, {
      items: plain.flatMap(lines),
      columns: {
        TIME: ({ time }) => time,
        WHO: ({ who }) => who,
        ...(plain.some(({ source }) => source) && { FROM: ({ source }: Line) => source }),
        ...(plain.some(({ credential }) => credential) && {
          CREDENTIAL: ({ credential }: Line) => credential,
        }),
        CALL: ({ call }) => call,
        WHAT: ({ what }) => what,
        BEFORE: ({ before }) => before,
        AFTER: ({ after }) => after,
      },
      empty,
    });
  },
});

function plainEntry(entry: rimrock.AuditEntry) {
  return {
    number: Number(entry.number),
    time: new Date(entry.time * 1_000).toISOString(),
    principal: entry.principal ?? null,
    source: entry.source ?? null,
    credential: entry.credential ?? null,
    call: entry.call,
    refusal: entry.refusal ?? null,
    changes: entry.changes ?? [],
    changes_left_out: entry.changes_left_out ?? 0,
  };
}

type Line = ReturnType<typeof lines>[number];

/** One line per change, without the cells that repeat the line above. */
function lines(entry: ReturnType<typeof plainEntry>) {
  const { time, principal, source, credential, call, refusal, changes, changes_left_out } = entry;
  const head = {
    time,
    who: principal ?? "-",
    source: source ?? "-",
    credential: credential ?? "-",
    call,
  };
  const rest = { time: "", who: "", source: "", credential: "", call: "" };
  const rows = changes.map(({ subject, field, before = "-", after = "-" }) => {
    return { what: `${subject}: ${field}`, before, after };
  });
  if (refusal !== null) rows.push({ what: `refused: ${refusal}`, before: "", after: "" });
  if (rows.length === 0) rows.push({ what: "nothing", before: "", after: "" });
  if (changes_left_out > 0) {
    rows.push({ what: `and ${changes_left_out} more`, before: "", after: "" });
  }
  return rows.map((line, at) => ({ ...(at === 0 ? head : rest), ...line }));
}
