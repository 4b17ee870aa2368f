import { shownChange } from "../../../worker/protocol/records/event-text.ts";
import type * as rimrock from "../../../worker/protocol/rimrock/operator.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";

export const audit = defineList({
  name: "audit",
  changedBy: ["audit"],
  summary: "Show the audit log: who changed what, and denied requests",
  description: `Lists the newest entries first, with old and new values. The cluster keeps the last 1,000
entries of each of these kinds; to search further back, use "rimrock history audit".

  - Cluster changes: quotas, weights, priorities, the allocation policy, reservations, volumes,
    maintenance, credentials, drained or removed agents, killed tasks, removed frameworks
  - Commands for services, jobs and runs, such as deployments and deletions
  - Denied requests`,
  flags: {
    limit: {
      kind: "integer",
      placeholder: "N",
      help: "show at most N entries",
      minimum: 1,
      maximum: 1_000,
      fallback: 20,
    },
  },
  examples: ["rimrock audit", "rimrock audit --limit 1000 --json"],
  run: async ({ limit }, context) => {
    const { entries = [] } = await context.operator.records.audit({ limit });
    const plain = entries.map(plainEntry);
    const empty = "the audit log is empty";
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
  const rows = changes.map(shownChange).map(({ subject, field, before = "-", after = "-" }) => {
    return { what: `${subject}: ${field}`, before, after };
  });
  if (refusal !== null) rows.push({ what: `denied: ${refusal}`, before: "", after: "" });
  if (rows.length === 0) rows.push({ what: "no change", before: "", after: "" });
  if (changes_left_out > 0) {
    rows.push({ what: `and ${changes_left_out} more`, before: "", after: "" });
  }
  return rows.map((line, at) => ({ ...(at === 0 ? head : rest), ...line }));
}
