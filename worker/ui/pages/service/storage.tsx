/** The volumes and secrets that a service uses. */

import type { Service } from "../../../protocol/services/answers.ts";
import { secretUsesOf } from "../../../protocol/services/secret-uses.ts";
import type { Volume } from "../../../protocol/services/volumes.ts";
import { missingBackupText } from "../../../sdk/views/backup.ts";
import { formatAmount } from "../../../std/readable.ts";
import { agentLink, pageLink } from "../../client/links.ts";
import { Facts, Section } from "../../parts/page.tsx";
import { State } from "../../parts/state.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Time } from "../../parts/time.tsx";
import { otherMountsOf } from "../../text/service-definition.ts";

export const volumeColumns: readonly Column<Volume>[] = [
  {
    head: "State",
    cell: ({ state }) => (
      <State
        state={state.replace("-", " ")}
        mark={state === "in-use" ? "running" : state === "creating" ? "waiting" : "idle"}
      />
    ),
  },
  {
    head: "Volume",
    kind: "name",
    cell: ({ name, service }) => <a href={pageLink("volumes", { service })}>{name}</a>,
  },
  {
    head: "Machine",
    cell: ({ agent_id, hostname = agent_id }) => <a href={agentLink(agent_id)}>{hostname}</a>,
  },
  { head: "Size", kind: "number", cell: ({ size_mb }) => formatAmount("disk", size_mb) },
  {
    head: "Last backup",
    cell: ({ last_backup: at }) => (at ? <Time at={at} /> : <span class="muted">No backup</span>),
  },
  { head: "Reason", kind: "text", cell: ({ why }) => why },
];

export function Volumes({ service }: { readonly service: Service }) {
  const { volumes, definition } = service;
  const missing = missingBackupText(service);
  const mounts = otherMountsOf(definition);
  if (volumes === undefined && mounts.length === 0) return <div />;
  return (
    <Section title="Volumes">
      {volumes && (
        <Table label="Volumes" rows={volumes} keyOf={({ id }) => id} columns={volumeColumns} />
      )}
      {missing && <p class="warning">{missing}</p>}
      {mounts.length > 0 && <Facts facts={Object.fromEntries(mounts)} />}
    </Section>
  );
}

export function Secrets({ service: { definition } }: { readonly service: Service }) {
  const uses = secretUsesOf(definition);
  if (uses.length === 0) return <div />;
  return (
    <Section title="Secrets">
      <Table
        label="Secrets"
        rows={uses.map((use, at) => ({ ...use, at }))}
        keyOf={({ at }) => String(at)}
        columns={[
          {
            head: "Secret",
            kind: "name",
            cell: ({ secret }) => <a href={pageLink("secrets", { text: secret })}>{secret}</a>,
          },
          {
            head: "Used as",
            kind: "text",
            cell: ({ as, name }) => (
              <span>
                {as !== "variable" && `${as} `}
                <code>{as === "variable" ? `$${name}` : name}</code>
              </span>
            ),
          },
        ]}
      />
    </Section>
  );
}
