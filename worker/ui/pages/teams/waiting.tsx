/** The work that waits for resources, and why. `?claim=` opens one entry. */
import { ListOrdered } from "lucide";
import { claimRef, type ListedClaim } from "../../../protocol/records/claims.ts";
import { runClaimId } from "../../../protocol/runs/run-tasks.ts";
import type { QueuedRun, RunQueue } from "../../../protocol/runs/runs.ts";
import { firstLine } from "../../../std/first-line.ts";
import { formatCount, formatNumber } from "../../../std/readable.ts";
import { get } from "../../client/api.ts";
import { runLink, teamLink } from "../../client/links.ts";
import { useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Section } from "../../parts/page.tsx";
import { QueueTable, useQueue } from "../../parts/queue-table.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { useNowMs } from "../../parts/time.tsx";
import { expectedStart } from "../../text/queue.ts";
import { Claim } from "./claim.tsx";

const LISTED = 200;

/** Without a `role`, the work of all teams. */
export function Waiting({ role }: { readonly role?: string }) {
  const chosen = useParameters().get("claim");
  const read = useQueue({ role, limit: LISTED });
  const { claims = [], count = 0 } = read.data ?? {};
  const show = () =>
    claims.length === 0 ? (
      <Empty icon={ListOrdered}>Nothing is waiting for resources.</Empty>
    ) : (
      <QueueTable claims={claims} team={role} />
    );
  return (
    <div>
      <div>{chosen && <Claim key={chosen} name={chosen} />}</div>
      <Section title="Waiting work" aside={count > 0 && <Shown shown={claims} count={count} />}>
        <Loaded read={read} what="the waiting work" show={show} />
      </Section>
      <WaitingRuns role={role} claims={claims} />
    </div>
  );
}

function Shown({ shown, count }: { readonly shown: readonly unknown[]; readonly count: number }) {
  const first = count > shown.length ? `first ${shown.length} of ` : "";
  return <small>{`${first}${formatNumber(count)} waiting`}</small>;
}

interface WaitingRunsProps {
  readonly role: string | undefined;
  readonly claims: readonly ListedClaim[];
}

/** A team has one place in the queue for all its runs, so the queue alone omits most of them. */
function WaitingRuns({ role, claims }: WaitingRunsProps) {
  const nowMs = useNowMs();
  const read = useRead(() => get("GET /runs/queue", { role }), {
    keys: [role, claims.map(claimRef)],
    on: { types: ["run"] },
    isOfFramework: true,
    everyMs: 15_000,
  });
  const columns: readonly Column<QueuedRun>[] = [
    { head: "Run", kind: "name", cell: ({ id }) => <a href={runLink(id)}>{id}</a> },
    {
      head: "Team",
      cell: (run) => run.role !== role && <a href={teamLink(run.role)}>{run.role}</a>,
    },
    { head: "Place in team", kind: "number", cell: ({ place }) => place },
    {
      head: "Waiting",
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
  const show = ({ runs: all, count }: RunQueue) => {
    const runs = all.filter((run) => !claims.some(({ id }) => id === runClaimId(run.id)));
    const shown = <Shown shown={runs} count={count - all.length + runs.length} />;
    return (
      runs.length > 0 && (
        <Section title="Runs further back in their team's queue" aside={shown}>
          <Table label="Waiting runs" columns={columns} rows={runs} keyOf={({ id }) => id} />
        </Section>
      )
    );
  };
  return <Loaded read={read} what="the waiting runs" show={show} />;
}
