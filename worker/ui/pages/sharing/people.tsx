/** What each person's runs use, against an equal part of their role. */
import type { RunPerson } from "../../../protocol/runs.ts";
import { formatAmounts, formatCount, formatNumber } from "../../../std/readable.ts";
import { get } from "../../client/api.ts";
import { roleLink } from "../../client/links.ts";
import { useRead } from "../../client/read.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Section } from "../../parts/page.tsx";
import { type Column, Table } from "../../parts/table.tsx";

const PEOPLE_MAX = 20;

const rounded = (cpus?: number): string => (cpus === undefined ? "" : `${Number(cpus.toFixed(1))}`);

const COLUMNS: readonly Column<RunPerson>[] = [
  {
    head: "Person",
    kind: "name",
    cell: ({ owner, user }) => [user, owner].filter(Boolean).join(" as ") || "(no user)",
  },
  { head: "Role", kind: "text", cell: ({ role }) => <a href={roleLink(role)}>{role}</a> },
  { head: "Use", kind: "number", cell: ({ use }) => rounded(use) },
  { head: "Due", kind: "number", cell: ({ due }) => rounded(due) },
  { head: "Past use", kind: "number", cell: ({ pastUse }) => rounded(pastUse) },
  { head: "Waiting", kind: "number", cell: ({ waiting }) => formatNumber(waiting) },
  { head: "Limit", kind: "text", cell: ({ limit }) => limit && formatAmounts(limit) },
];

export function People() {
  const read = useRead(() => get("GET /runs/people", {}), { everyMs: 15_000 });
  const show = ({ people }: { readonly people: readonly RunPerson[] }) => {
    if (people.length === 0) return <Empty>Nobody has runs.</Empty>;
    const rows = people.toSorted((a, b) => b.use - a.use).slice(0, PEOPLE_MAX);
    const more = formatCount(people.length - rows.length, "more user");
    return (
      <div>
        <Table
          label="People"
          columns={COLUMNS}
          rows={rows}
          keyOf={({ role, owner, user }) => JSON.stringify([role, owner, user])}
        />
        <p class="muted">
          Use is in CPUs; 4 GB of memory count as one CPU, and a GPU as eight.
          {people.length > rows.length && ` To see ${more}, run: rimrock role people`}
        </p>
      </div>
    );
  };
  return (
    <Section title="People">
      <Loaded read={read} what="the people" show={show} />
    </Section>
  );
}
