/** What each top-level role uses of one resource, against its fair share. */
import { formatAmount, percentOf } from "../../../std/readable.ts";
import { roleLink } from "../../client/links.ts";
import { Section } from "../../parts/page.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import type { RoleShare } from "../../text/sharing.ts";

const ROLES_MAX = 20;

const PAST_USE: Column<RoleShare> = {
  head: "Past use",
  kind: "number",
  cell: ({ past = 0 }) => `${percentOf(past)}%`,
};

interface DuesProps {
  readonly resource: string;
  readonly shares: readonly RoleShare[];
}

export function Dues({ resource, shares }: DuesProps) {
  const rows = shares.slice(0, ROLES_MAX);
  const columns: readonly Column<RoleShare>[] = [
    { head: "Role", kind: "name", cell: ({ role }) => <a href={roleLink(role)}>{role}</a> },
    { head: "Share", cell: ({ shareText }) => shareText },
    { head: "Use", kind: "number", cell: ({ allocated }) => formatAmount(resource, allocated) },
    { head: "Due", kind: "number", cell: ({ due = 0 }) => formatAmount(resource, due) },
    ...(rows.some(({ past }) => past !== undefined) ? [PAST_USE] : []),
  ];
  return (
    <Section title="Fair shares">
      <Table label="Dues" columns={columns} rows={rows} keyOf={({ role }) => role} />
      <p class="muted">A role with no waiting work leaves what it does not use to the others.</p>
    </Section>
  );
}
