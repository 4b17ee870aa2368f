/** A pending run's place in the queue, why it waits, and what it waits for. */
import type { ClaimTask, ListedClaim } from "../../../protocol/records/claims.ts";
import { RUNS_FRAMEWORK, runClaimId } from "../../../protocol/runs/run-tasks.ts";
import type { Run } from "../../../protocol/runs/runs.ts";
import { formatAmounts, formatNumber } from "../../../std/readable.ts";
import { get } from "../../client/api.ts";
import { agentLink, taskLink, teamLink } from "../../client/links.ts";
import { useRead } from "../../client/read.ts";
import { ReadProblem } from "../../parts/loaded.tsx";
import { Facts, Section } from "../../parts/page.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { exactTime, Time, useNowMs } from "../../parts/time.tsx";
import { startText } from "../../text/runs.ts";
import { claimTaskName } from "../../text/task-verdict.ts";

/** Holding resources makes no event. */
const POLL_MS = 10_000;

export function Queued({ run: { id, role, why, priority } }: { readonly run: Run }) {
  const load = async () => {
    const [{ runs }, { claims }] = await Promise.all([
      get("GET /runs/queue", { run: id }),
      get("GET /claims", { framework: RUNS_FRAMEWORK, id: runClaimId(id) }),
    ]);
    return { entry: runs[0], claim: claims[0] };
  };
  const read = useRead(load, { keys: [id], on: { types: ["run"] }, everyMs: POLL_MS });
  const { entry, claim } = read.data ?? {};
  const nowMs = useNowMs();
  const start = entry?.expectedStart;
  return (
    <div class="columns">
      <Section title="Why it waits" aside={<a href={teamLink(role)}>{`Team ${role}`}</a>}>
        <ReadProblem read={read} what="the waiting work" />
        <Facts
          facts={{
            Place:
              entry &&
              `${formatNumber(entry.place)} among the runs of team ${role}${claim?.place ? `, ${formatNumber(claim.place)} among all waiting work` : ""}`,
            "Expected start": start ? (
              <span>
                <strong>{startText(start, nowMs)}</strong> <small>{exactTime(start)}</small>
              </span>
            ) : (
              entry && unknownStart(claim)
            ),
            Reason: why,
            Priority: priority,
            "Kept for it": claim && Object.values(claim.held).some(Boolean) && (
              <Held claim={claim} />
            ),
          }}
        />
      </Section>
      {claim && claim.blockers.length > 0 && <Blockers claim={claim} />}
    </div>
  );
}

function unknownStart(claim: ListedClaim | undefined): string {
  if (claim?.status === "IMPOSSIBLE") return "Not with the current machines and quota";
  const isOpenEnded = claim?.blockers.some(({ ends }) => ends === undefined);
  if (isOpenEnded) return "Unknown: it waits for tasks without a time limit";
  if (claim?.waits_for) return "Unknown: other work goes first";
  return claim?.status === "HOLDING" ? "Unknown" : "Unknown until resources are kept for it";
}

function Held({ claim: { held, agents, agent_count } }: { readonly claim: ListedClaim }) {
  const others = agent_count - agents.length;
  return (
    <span class="words">
      {`${formatAmounts(held)} on`}
      {agents.map(({ id, hostname }) => (
        <a href={agentLink(id)}>{hostname}</a>
      ))}
      {others > 0 && `and ${formatNumber(others)} more`}
    </span>
  );
}

const BLOCKERS_SHOWN = 5;
const blockerColumns: readonly Column<ClaimTask>[] = [
  {
    head: "Task",
    kind: "name",
    cell: ({ id, name, framework_id }) => (
      <a href={taskLink({ id, framework: { id: framework_id } })}>{claimTaskName({ id, name })}</a>
    ),
  },
  { head: "Team", kind: "extra", cell: ({ role }) => role },
  { head: "Machine", cell: ({ hostname }) => hostname },
  {
    head: "Ends",
    kind: "number",
    cell: ({ ends }) => (ends ? <Time at={ends} /> : <span class="muted">no time limit</span>),
  },
];

function Blockers({ claim: { blockers, blocker_count } }: { readonly claim: ListedClaim }) {
  const shown = blockers.slice(0, BLOCKERS_SHOWN);
  const part = `${shown.length} of ${formatNumber(blocker_count)} tasks`;
  return (
    <Section title="Waiting for" aside={blocker_count > shown.length && <small>{part}</small>}>
      <Table
        label="Waiting for"
        columns={blockerColumns}
        rows={shown}
        keyOf={({ id, framework_id }) => `${framework_id} ${id}`}
      />
    </Section>
  );
}
