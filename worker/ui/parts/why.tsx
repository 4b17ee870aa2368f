/** The master's reasons for offering or not, with the agents grouped by reason. */
import { agentLabel } from "../../protocol/ids.ts";
import "./why.css";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import { formatAmount, formatCount } from "../../std/readable.ts";
import { get } from "../client/api.ts";
import { agentLink, frameworkLink, teamLink } from "../client/links.ts";
import { useRead } from "../client/read.ts";
import { Loaded } from "./loaded.tsx";
import { Empty } from "./page.tsx";
import { Time } from "./time.tsx";

export function Why({ question }: { readonly question: rimrock.Why }) {
  const read = useRead(() => get("GET /why", { ...question, named: 200 }), {
    keys: [question],
    on: question.agent ? { agent: question.agent } : { types: ["agent", "framework", "audit"] },
    everyMs: question.agent ? 15_000 : 60_000,
  });
  const fleets = read.data?.fleets ?? [];
  const show = ({ standings = [], groups = [], agents }: rimrock.WhyAnswer) => {
    const all = [
      ...(question.agent ? [] : standings.flatMap(({ problem }) => problem ?? [])),
      ...groups,
    ];
    return all.length > 0 ? (
      <Reasons groups={all} agents={agents} />
    ) : (
      <Empty>
        {agents > 0 ? "No framework is requesting resources." : "The cluster has no machines."}
      </Empty>
    );
  };
  return (
    <div>
      <Loaded read={read} what="the reasons" show={show} />
      <div>
        {fleets.map((sentence) => (
          <p key={sentence}>{sentence}</p>
        ))}
      </div>
      <small>
        Updated <Time at={read.readMs} />{" "}
        <button type="button" class="link" onClick={read.refresh}>
          Refresh
        </button>
      </small>
    </div>
  );
}

export function Reasons({
  groups,
  agents,
}: {
  readonly groups: readonly rimrock.WhyGroup[];
  readonly agents: number;
}) {
  return (
    <ul class="reasons">
      {groups.map((group) => (
        <Reason
          key={group.reason + group.role + group.kind + group.agents?.[0]?.id}
          group={group}
          of={agents}
        />
      ))}
    </ul>
  );
}

function Reason({ group, of }: { readonly group: rimrock.WhyGroup; readonly of: number }) {
  const {
    reason,
    text,
    help,
    agent_count: count,
    agents = [],
    clients = [],
    role,
    kind = "",
    limit,
    consumed,
    wanted,
  } = group;
  // A framework is a client once for each of its roles.
  const names = new Map(clients.map((it) => [it.framework_id, it.framework_name]));
  const frameworks = [...names].map(([id, name]) => <a href={frameworkLink(id)}>{name || id}</a>);
  return (
    <li>
      <strong>{text}</strong>
      {count > 0 && (
        <details open={count <= 5}>
          <summary>
            {formatCount(count, "machine")}{" "}
            <span class="bar">
              <i class="allocated" style={{ width: `${(100 * count) / of}%` }} />
            </span>
          </summary>
          <p class="controls">
            {agents.map(({ id, hostname }) => (
              <a href={agentLink(id)}>{agentLabel({ id, hostname })}</a>
            ))}
            {count > agents.length && `and ${count - agents.length} more`}
            <span class="muted">for {names.size === 1 ? "framework" : "frameworks"}</span>
            {frameworks}
          </p>
        </details>
      )}
      {count === 0 && frameworks.length > 0 && <p class="controls">{frameworks}</p>}
      {reason === "QUOTA_LIMIT" ? (
        <p>
          {`Quota for ${kind}: ${formatAmount(kind, consumed)} allocated, limit ${formatAmount(kind, limit)}, ${formatAmount(kind, wanted)} more needed. `}
          <a href={teamLink(role ?? "*", { tab: "settings" })}>Edit the quota</a>
        </p>
      ) : (
        <p class="muted">{help}</p>
      )}
    </li>
  );
}
