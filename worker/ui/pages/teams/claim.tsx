/** One entry of the queue: what it holds, and the tasks that it waits for or preempts. */
import {
  type ClaimList,
  type ClaimTask,
  claimRef,
  claimSize,
  type ListedClaim,
} from "../../../protocol/records/claims.ts";
import { formatAmounts, formatCount } from "../../../std/readable.ts";
import { agentLink, taskLink, teamLink } from "../../client/links.ts";
import { linkWith } from "../../client/location.ts";
import { workLink } from "../../client/work-link.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Facts, Section } from "../../parts/page.tsx";
import { useQueue } from "../../parts/queue-table.tsx";
import { State } from "../../parts/state.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Time, useNowMs } from "../../parts/time.tsx";
import { claimState, expectedStart } from "../../text/queue.ts";
import { claimTaskName } from "../../text/task-verdict.ts";

/** `name` is a `claimRef`. The claim is read by itself: it may be beyond the listed ones. */
export function Claim({ name }: { readonly name: string }) {
  const read = useQueue({ id: name.slice(name.indexOf("/") + 1) });
  const close = <a href={linkWith({ claim: "" })}>Close</a>;
  const show = ({ claims }: ClaimList) => {
    const claim = claims.find((it) => claimRef(it) === name);
    return claim ? (
      <div class="columns">
        <Section title={claim.name} aside={close}>
          <Standing claim={claim} />
        </Section>
        <InTheWay claim={claim} />
      </div>
    ) : (
      <Section title="No longer waiting" aside={close}>
        <Empty>This work has started or was canceled, or you may not view it.</Empty>
      </Section>
    );
  };
  return <Loaded read={read} what="the waiting work" show={show} />;
}

function Standing({ claim }: { readonly claim: ListedClaim }) {
  const { role, held, agents, agent_count } = claim;
  const facts = {
    State: <State state={claim.status} {...claimState(claim)} />,
    Reason: claim.reason,
    "Expected start": expectedStart(claim, useNowMs()),
    Workload: <a href={workLink(claim)}>{claim.name}</a>,
    Team: <a href={teamLink(role)}>{role}</a>,
    Needs: `${claimSize(claim)}${claim.together ? ", all at once" : ""}`,
    "Kept for it": agent_count > 0 && formatAmounts(held),
    Machines: agents.length > 0 && (
      <span class="words">
        {agents.map(({ id, hostname }) => (
          <a href={agentLink(id)}>{hostname}</a>
        ))}
        {agent_count > agents.length && `and ${agent_count - agents.length} more`}
      </span>
    ),
    "Waiting since": <Time at={claim.since} />,
  };
  return <Facts facts={facts} />;
}

type Row = ClaimTask & { readonly isVictim: boolean };

const columns: readonly Column<Row>[] = [
  {
    head: "Task",
    kind: "name",
    cell: ({ id, name, framework_id }) => (
      <a href={taskLink({ id, framework: { id: framework_id } })}>{claimTaskName({ id, name })}</a>
    ),
  },
  { head: "Team", cell: ({ role }) => role },
  { head: "Machine", cell: ({ hostname }) => hostname },
  {
    head: "Ends at the latest",
    cell: ({ ends, isVictim }) => (
      <span>
        {ends ? <Time at={ends} /> : <span class="muted">no time limit</span>}
        {isVictim && ", preempted"}
      </span>
    ),
  },
];

const LISTED = 8;

function InTheWay({ claim }: { readonly claim: ListedClaim }) {
  const count = claim.victim_count + claim.blocker_count;
  const rows = [
    ...claim.victims.map((task) => ({ ...task, isVictim: true })),
    // The task that ends last decides the start.
    ...claim.blockers
      .map((task) => ({ ...task, isVictim: false }))
      .sort((a, b) => (b.ends ?? "never").localeCompare(a.ends ?? "never")),
  ].slice(0, LISTED);
  const shown = rows.length < count ? `${rows.length} of ` : "";
  return (
    <Section
      title="Waiting for"
      aside={count > 0 && <small>{shown + formatCount(count, "task")}</small>}
    >
      {rows.length > 0 ? (
        <Table
          label="Tasks that it waits for"
          columns={columns}
          rows={rows}
          keyOf={({ framework_id, id }) => `${framework_id} ${id}`}
        />
      ) : (
        <Empty>
          {count > 0 ? "You may not view these tasks." : "It is not waiting for particular tasks."}
        </Empty>
      )}
    </Section>
  );
}
