/** The role tree with shares and quotas. `?role=` opens one for editing. */
import { Users } from "lucide";
import type { Amounts } from "../../../protocol/records/records.ts";
import { limitReached } from "../../../sdk/attention/concerns.ts";
import { formatAmounts, formatSpan } from "../../../std/readable.ts";
import { get } from "../../client/api.ts";
import { pageLink, roleLink } from "../../client/links.ts";
import { navigate, useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { Confirm, openDialog } from "../../parts/dialog.tsx";
import { Field } from "../../parts/field.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Page, Section } from "../../parts/page.tsx";
import { QuotaBar, QuotaKey } from "../../parts/quota-bar.tsx";
import { roleColor } from "../../parts/role-color.ts";
import { State } from "../../parts/state.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import {
  blankRole,
  quotaFractions,
  type RoleNode,
  roleShareText,
  roleTree,
  settingsOf,
} from "../../text/roles.ts";
import { Editor } from "./editor.tsx";

async function readRoles() {
  const [{ roles }, { resources }] = await Promise.all([
    get("GET /roles", {}),
    get("GET /series/resources", { since: "1m" }),
  ]);
  return {
    nodes: roleTree(roles),
    total: Object.fromEntries(
      Object.entries(resources).map(([name, { total }]) => [name, total.at(-1) ?? 0]),
    ),
  };
}

export function RolesPage() {
  const chosen = useParameters().get("role");
  const read = useRead(readRoles, {
    on: { types: ["task", "agent", "framework", "quota", "weight", "priority", "preemptible"] },
  });
  const { nodes = [], total = {} } = read.data ?? {};
  const limited = nodes.filter(limitReached).length;
  const show = () => (
    <div>
      <div>
        {chosen && (
          <Editor
            key={chosen}
            present={settingsOf(nodes.find(({ name }) => name === chosen) ?? blankRole(chosen))}
          />
        )}
      </div>
      <div>
        {nodes.length > 0 ? (
          <Section title="Shares and quotas" aside={<QuotaKey />}>
            <Table
              label="Roles"
              columns={columnsOf(nodes, total)}
              rows={nodes}
              keyOf={({ name }) => name}
            />
          </Section>
        ) : (
          <Empty icon={Users} title="No roles">
            A role appears when a workload uses it, or when you set its quota, weight or priority.
          </Empty>
        )}
      </div>
    </div>
  );
  return (
    <Page
      title="Roles"
      badge={limited > 0 && <State state="waiting" word={`${limited} at the limit`} />}
      summary="A role is a team, or another group of workloads. Its share is its largest part of one resource, with spare CPUs, divided by its weight."
      command={["role", "list"]}
      actions={[{ label: "New role…", title: "Configure a role", keys: ["n"], run: askName }]}
    >
      <Loaded read={read} what="the roles" show={show} />
    </Page>
  );
}

function askName(): void {
  const typed = { name: "" };
  const act = async (): Promise<string> => {
    navigate(roleLink(typed.name.trim()));
    return "";
  };
  openDialog(
    "Configure a role",
    <Confirm label="Continue" act={act}>
      <Field
        label="Name"
        hint="eng, or eng/web"
        onText={(name) => Object.assign(typed, { name })}
      />
    </Confirm>,
  );
}

const ifAny = (amounts: Amounts): string =>
  Object.keys(amounts).length > 0 ? formatAmounts(amounts) : "";

function columnsOf(nodes: readonly RoleNode[], total: Amounts): readonly Column<RoleNode>[] {
  const names = nodes.filter(({ held }) => ifAny(held)).map(({ name }) => name);
  return [
    {
      head: "Role",
      kind: "name",
      cell: ({ name, depth }) => (
        <a href={roleLink(name)} style={{ marginLeft: `${depth * 20}px` }}>
          {name}
        </a>
      ),
    },
    {
      head: "Use",
      cell: (node) => (
        <QuotaBar
          total={1}
          {...quotaFractions(node, total)}
          color={ifAny(node.held) ? roleColor(node.name, names) : "inherit"}
        />
      ),
    },
    { head: "Share", cell: roleShareText },
    { head: "Due", cell: ({ rimrock: { due: { mem: _, ...due } = {} } }) => ifAny(due) },
    {
      head: "Allocated",
      kind: "text",
      cell: ({ name, held }) =>
        ifAny(held) && <a href={pageLink("tasks", { role: name, state: "live" })}>{ifAny(held)}</a>,
    },
    { head: "Quota", kind: "text", cell: (node) => <Quota node={node} /> },
    { head: "Weight", kind: "number", cell: ({ weight }) => weight },
    { head: "Priority", kind: "number", cell: ({ rimrock }) => rimrock.priority },
    {
      head: "Preemptible",
      kind: "number",
      cell: ({ rimrock: { notice_seconds: notice } }) =>
        notice !== undefined && (notice > 0 ? `after ${formatSpan(notice * 1_000)}` : "at once"),
    },
    {
      head: "Frameworks",
      kind: "number",
      cell: ({ name, frameworks }) => (
        <a href={pageLink("frameworks", { role: name, state: "live" })}>{frameworks.length}</a>
      ),
    },
  ];
}

function Quota({ node }: { readonly node: RoleNode }) {
  const [guarantee, limit] = [ifAny(node.quota.guarantee), ifAny(node.quota.limit)];
  const lent = node.rimrock.lends ? " (lends)" : "";
  const line = (label: string, text: string) => (
    <div>
      <span class="muted">{label}</span> {text}
    </div>
  );
  return (
    <div>
      {guarantee && line("guarantee", guarantee + lent)}
      {limit && line("limit", limit)}
      {limitReached(node) && <State state="waiting" word="limit reached" />}
    </div>
  );
}
