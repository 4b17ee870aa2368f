/** The work that waits for resources, in the order in which it will start. */
import "./queue-table.css";
import type { Child } from "hono/jsx/dom";
import {
  type ClaimFilter,
  type ClaimList,
  claimRef,
  claimSize,
  type ListedClaim,
} from "../../protocol/records/claims.ts";
import { firstLine } from "../../std/first-line.ts";
import { formatSpan } from "../../std/readable.ts";
import { get } from "../client/api.ts";
import { teamLink, waitingLink } from "../client/links.ts";
import { type Read, useRead } from "../client/read.ts";
import { claimState, expectedStart } from "../text/queue.ts";
import { State } from "./state.tsx";
import { type Column, Table, WHOLE_NAME } from "./table.tsx";
import { exactTime, useNowMs } from "./time.tsx";

export function useQueue(filter: ClaimFilter = {}): Read<ClaimList> {
  return useRead(() => get("GET /claims", filter), {
    keys: [filter],
    on: { types: ["claim", "quota", "priority"] },
    // No event reports a new plan.
    everyMs: 5_000,
  });
}

interface QueueTableProps {
  readonly claims: readonly ListedClaim[];
  /** For a narrow panel: only who waits, and why. */
  readonly isBrief?: boolean;
  /** The team whose page this is, which the rows need not repeat. */
  readonly team?: string;
}

export function QueueTable({ claims, isBrief, team }: QueueTableProps) {
  const nowMs = useNowMs();
  const wide = (...columns: Column<ListedClaim>[]) => (isBrief ? [] : columns);
  const columns: readonly Column<ListedClaim>[] = [
    { head: "#", kind: "extra", cell: ({ place }) => place ?? "–" },
    {
      head: "Name",
      kind: "name",
      cell: (claim) => (
        <a href={waitingLink(claimRef(claim))} style={WHOLE_NAME}>
          {claim.name}
        </a>
      ),
    },
    { head: "Team", cell: ({ role }) => role !== team && <a href={teamLink(role)}>{role}</a> },
    ...wide(
      { head: "State", cell: (claim) => <State state={claim.status} {...claimState(claim)} /> },
      { head: "Expected start", cell: (claim) => startOf(claim, nowMs) },
      { head: "Needs", kind: "text", cell: claimSize },
      {
        head: "Waiting",
        kind: "number",
        cell: ({ since }) => formatSpan(Math.max(nowMs - Date.parse(since), 1_000)),
      },
    ),
    {
      head: "Reason",
      kind: "text",
      cell: ({ reason }) => <span class="muted">{firstLine(reason)}</span>,
    },
  ];
  return <Table label="Waiting work" columns={columns} rows={claims} keyOf={claimRef} />;
}

function startOf(claim: ListedClaim, nowMs: number): Child {
  const { expected_start: start, reason } = claim;
  const text = expectedStart(claim, nowMs);
  return start ? (
    <strong title={exactTime(start)}>{text}</strong>
  ) : (
    <span class="muted" title={firstLine(reason)}>
      {text}
    </span>
  );
}
