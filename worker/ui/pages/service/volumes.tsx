/** The persistent volumes of a service. */

import type { Service } from "../../../protocol/services/answers.ts";
import { formatAmount } from "../../../std/readable.ts";
import { agentLink } from "../../client/links.ts";
import { Section } from "../../parts/page.tsx";
import { Table } from "../../parts/table.tsx";

export function Volumes({ service: { volumes } }: { readonly service: Service }) {
  if (volumes === undefined) return null;
  return (
    <Section title="Volumes">
      <Table
        label="Volumes"
        rows={volumes}
        keyOf={({ id }) => id}
        columns={[
          { head: "State", cell: ({ state }) => state },
          { head: "Volume", kind: "name", cell: ({ name }) => name },
          {
            head: "Host",
            cell: ({ agent_id, hostname = agent_id }) => (
              <a href={agentLink(agent_id)}>{hostname}</a>
            ),
          },
          { head: "Size", cell: ({ size_mb }) => formatAmount("disk", size_mb) },
          { head: "Reason", kind: "text", cell: ({ why }) => why },
        ]}
      />
    </Section>
  );
}
