/** The queue, and the runs that wait behind its claims. `?claim=` opens one claim. */
import { ListOrdered } from "lucide";
import { type ClaimList, claimRef, type ListedClaim } from "../../../protocol/records/claims.ts";
import type { QueuedRun, RunQueue } from "../../../protocol/runs.ts";
import { firstLine } from "../../../std/first-line.ts";
import { formatCount, formatNumber } from "../../../std/readable.ts";
import { get } from "../../client/api.ts";
import { pageLink, roleLink, runLink } from "../../client/links.ts";
import { useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Page, Section } from "../../parts/page.tsx";
import { QueueTable, useQueue } from "../../parts/queue-table.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { useNowMs } from "../../parts/time.tsx";
import { expectedStart } from "../../text/queue.ts";
import { Claim } from "./claim.tsx";

const LISTED = 200;
const ORDER =
  "Work within a quota guarantee goes first, then higher priorities, then roles that reclaim " +
  "their fair share. The policy orders the rest: by default, the smallest share first.";

export function QueuePage() {
  const parameters = useParameters();
  const role = parameters.get("role") || undefined;
  const chosen = parameters.get("claim");
  const read = useQueue({ role, limit: LISTED });
  const show = ({ claims, count }: ClaimList) =>
    claims.length === 0 ? (
      <Empty icon={ListOrdered} title="Nothing is waiting">
        Services, jobs and runs enter the queue when there is no room for them.
      </Empty>
    ) : (
      <Section title="Next in line" aside={<Shown shown={claims} count={count} />}>
        <QueueTable claims={claims} />
      </Section>
    );
  const open = read.data?.claims.find((claim) => claimRef(claim) === chosen);
  return (
    <Page
      title="Queue"
      summary={
        role ? (
          <span>
            Only the role {role}. <a href={pageLink("queue")}>Show all roles</a>
          </span>
        ) : (
          ORDER
        )
      }
      command={
        open
          ? ["claim", "show", claimRef(open)]
          : ["claim", "list", ...(role ? ["--role", role] : [])]
      }
    >
      <div>{chosen && <Claim key={chosen} name={chosen} />}</div>
      <Loaded read={read} what="the queue" show={show} />
      <PendingRuns role={role} claims={read.data?.claims ?? []} />
    </Page>
  );
}

function Shown({ shown, count }: { readonly shown: readonly unknown[]; readonly count: number }) {
  const first = count > shown.length ? `first ${shown.length} of ` : "";
  return <small>{`${first}${formatNumber(count)} waiting`}</small>;
}

interface PendingRunsProps {
  readonly role: string | undefined;
  readonly claims: readonly ListedClaim[];
}

/** A role has one place in the queue for all its runs, so the queue alone omits most of them. */
function PendingRuns({ role, claims }: PendingRunsProps) {
  const nowMs = useNowMs();
  const read = useRead(() => get("GET /runs/queue", { role }), {
    keys: [role, claims.map(claimRef)],
    on: { types: ["run"] },
    isOfFramework: true,
    everyMs: 15_000,
  });
  const columns: readonly Column<QueuedRun>[] = [
    { head: "Run", kind: "name", cell: ({ id }) => <a href={runLink(id)}>{id}</a> },
    { head: "Role", cell: (run) => <a href={roleLink(run.role)}>{run.role}</a> },
    { head: "Place in role", kind: "number", cell: ({ place }) => place },
    {
      head: "Pending",
      kind: "number",
      cell: ({ counts, instances }) =>
        `${formatNumber(counts.WAITING)} of ${formatCount(instances, "instance")}`,
    },
    {
      head: "Expected start",
      cell: ({ expectedStart: expected_start }) =>
        expected_start && expectedStart({ status: "HOLDING", expected_start }, nowMs),
    },
    {
      head: "Reason",
      kind: "text",
      cell: ({ reason }) => <span class="muted">{firstLine(reason)}</span>,
    },
  ];
  const show = ({ runs, count }: RunQueue) =>
    runs.length > 0 && (
      <Section title="Pending runs, by role" aside={<Shown shown={runs} count={count} />}>
        <Table label="Pending runs" columns={columns} rows={runs} keyOf={({ id }) => id} />
      </Section>
    );
  return <Loaded read={read} what="the pending runs" show={show} />;
}
