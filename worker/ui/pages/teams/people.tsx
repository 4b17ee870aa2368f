/** What the runs of each person in a team and its subteams use. */
import type { RunPeople, RunPerson } from "../../../protocol/runs/runs.ts";
import { teamAmounts, teamAmountsText } from "../../../sdk/views/team.ts";
import { formatCount, formatNumber } from "../../../std/readable.ts";
import { get } from "../../client/api.ts";
import { useRead } from "../../client/read.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Section } from "../../parts/page.tsx";
import { type Column, Table } from "../../parts/table.tsx";

const PEOPLE_MAX = 20;

export function People({ team }: { readonly team: string }) {
  const read = useRead(() => get("GET /runs/people", {}), {
    on: { types: ["run"] },
    isOfFramework: true,
    everyMs: 15_000,
  });
  const columns: readonly Column<RunPerson>[] = [
    {
      head: "Person",
      kind: "name",
      cell: ({ owner, user }) => [user, owner].filter(Boolean).join(" as ") || "(no user)",
    },
    { head: "Subteam", cell: ({ role }) => role !== team && role },
    { head: "Uses", kind: "text", cell: (it) => teamAmountsText(teamAmounts(it.resources)) },
    { head: "Waiting tasks", kind: "number", cell: ({ waiting }) => formatNumber(waiting) },
    { head: "Past use", kind: "number", cell: ({ pastUse }) => pastUse?.toFixed(1) },
  ];
  const show = ({ people: all, halfLifeSeconds }: RunPeople) => {
    const people = all.filter(({ role }) => `${role}/`.startsWith(`${team}/`));
    if (people.length === 0) return <Empty>Nobody in this team has runs.</Empty>;
    const rows = people.toSorted((a, b) => b.use - a.use).slice(0, PEOPLE_MAX);
    const more = formatCount(people.length - rows.length, "more person", "more people");
    return (
      <div>
        <Table
          label="People"
          columns={columns}
          rows={rows}
          keyOf={({ role, owner, user }) => JSON.stringify([role, owner, user])}
        />
        <p class="muted">
          People whose runs wait get equal parts of the team's resources.
          {halfLifeSeconds &&
            " Past use is in CPUs; 4 GB of memory count as one CPU, and a GPU as eight."}
          {people.length > rows.length && ` The command above also lists ${more}.`}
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
