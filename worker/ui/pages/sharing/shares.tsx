/** What each top-level role has now, against its quota. */

import { formatAmount, formatCount } from "../../../std/readable.ts";
import { pageLink, roleLink } from "../../client/links.ts";
import { Empty, Section } from "../../parts/page.tsx";
import { QuotaBar, QuotaKey } from "../../parts/quota-bar.tsx";
import { roleColor } from "../../parts/role-color.ts";
import { type Column, Table } from "../../parts/table.tsx";
import { resourceWord } from "../../text/chart.ts";
import type { RoleShare } from "../../text/sharing.ts";

const ROLES_MAX = 8;

interface SharesProps {
  readonly resource: string;
  readonly total: number;
  readonly shares: readonly RoleShare[];
}

export function Shares({ resource, total, shares }: SharesProps) {
  const rows = shares.slice(0, ROLES_MAX);
  const names = rows.map(({ role }) => role);
  const amount = (value: number | undefined): string =>
    value === undefined ? "" : formatAmount(resource, value);
  const columns: readonly Column<RoleShare>[] = [
    { head: "Role", kind: "name", cell: ({ role }) => <a href={roleLink(role)}>{role}</a> },
    {
      head: "Use",
      kind: "text",
      cell: (share) => (
        <QuotaBar
          {...share}
          allocated={share.allocated + share.spare}
          total={total}
          color={roleColor(share.role, names)}
        />
      ),
    },
    {
      head: "Allocated",
      kind: "number",
      cell: ({ allocated, spare }) =>
        amount(allocated) + (spare ? ` + ${amount(spare)} spare` : ""),
    },
    { head: "Guarantee", kind: "number", cell: ({ guarantee }) => amount(guarantee) },
    { head: "Limit", kind: "number", cell: ({ limit }) => amount(limit) },
  ];
  const list = (field: "borrowed" | "lent"): string =>
    shares
      .filter((share) => share[field] > 0)
      .slice(0, ROLES_MAX)
      .map((share) => `${share.role} (${amount(share[field])})`)
      .join(", ");
  const borrowers = list("borrowed");
  return (
    <Section title="Roles now" aside={<QuotaKey hasBorrowed={borrowers !== ""} />}>
      {rows.length > 0 ? (
        <Table label="Shares" columns={columns} rows={rows} keyOf={({ role }) => role} />
      ) : (
        <Empty>{`No role uses ${resourceWord(resource)} or has a quota for it.`}</Empty>
      )}
      <p hidden={shares.length === rows.length}>
        <a href={pageLink("roles")}>{formatCount(shares.length - rows.length, "more role")}</a>
      </p>
      <p class="muted" hidden={borrowers === ""}>
        {`Borrowed by ${borrowers} from the unused guarantee of ${list("lent")}. `}
        Preemption takes it back when needed.
      </p>
    </Section>
  );
}
