/** The role tree with shares and quotas. `?role=` opens one for editing. */
import "./roles.css";
import type { Amounts } from "../../../protocol/records/records.ts";
import { limitReached } from "../../../sdk/attention/concerns.ts";
import { formatAmounts, formatCount } from "../../../std/readable.ts";
import { get } from "../../client/api.ts";
import { pageLink, roleLink } from "../../client/links.ts";
import { navigate, useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { Confirm, openDialog } from "../../parts/dialog.tsx";
import { Field } from "../../parts/field.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Page } from "../../parts/page.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { blankRole, dominantShare, type RoleNode, roleTree, settingsOf } from "../../text/roles.ts";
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
    on: { types: ["task", "agent", "framework", "quota", "weight", "priority"] },
  });
  const { nodes = [], total = {} } = read.data ?? {};
  const limited = nodes.filter(limitReached).length;
  const heading =
    limited > 0
      ? `${formatCount(limited, "role is at its", "roles are at their")} quota limit`
      : `${formatCount(nodes.length, "role")}, none at a quota limit`;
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
          <Table label="Roles" columns={columnsOf(total)} rows={nodes} keyOf={({ name }) => name} />
        ) : (
          <Empty>
            No roles yet. A role appears when a workload uses it, or when you set its quota, weight
            or priority.
          </Empty>
        )}
      </div>
    </div>
  );
  return (
    <Page
      title="Roles"
      heading={read.data && heading}
      summary={
        <span>
          A role groups workloads for quotas and fair sharing. Bar: allocated share of the cluster.
          Arrow: fair share. Brackets: quota guarantee and limit. Select a role to edit it.
        </span>
      }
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

const ifAny = (amounts: Amounts, word = ""): string =>
  Object.keys(amounts).length > 0 ? word + formatAmounts(amounts) : "";

function columnsOf(total: Amounts): readonly Column<RoleNode>[] {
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
    { head: "Share", cell: (node) => <Share node={node} total={total} /> },
    {
      head: "Allocated",
      kind: "text",
      cell: ({ name, held }) =>
        ifAny(held) && <a href={pageLink("tasks", { role: name, state: "live" })}>{ifAny(held)}</a>,
    },
    {
      head: "Quota",
      kind: "text",
      cell: (node) => (
        <span>
          {[ifAny(node.quota.guarantee, "guarantee "), ifAny(node.quota.limit, "limit ")]
            .filter(Boolean)
            .join("; ")}{" "}
          {limitReached(node) && <strong class="mark waiting">limit reached</strong>}
        </span>
      ),
    },
    { head: "Weight", kind: "number", cell: ({ weight }) => weight },
    { head: "Priority", kind: "number", cell: ({ rimrock }) => rimrock.priority },
    {
      head: "Frameworks",
      kind: "number",
      cell: ({ name, frameworks }) => (
        <a href={pageLink("frameworks", { role: name, state: "live" })}>{frameworks.length}</a>
      ),
    },
  ];
}

function Share({
  node: { held, due, quota },
  total,
}: {
  readonly node: RoleNode;
  readonly total: Amounts;
}) {
  const percent = (fraction: number): string => `${Math.round(100 * Math.min(fraction, 1))}%`;
  const share = percent(dominantShare(held, total));
  const bracket = (name: "guarantee" | "limit") =>
    ifAny(quota[name]) && (
      <b class={name} style={{ left: percent(dominantShare(quota[name], total)) }} />
    );
  return (
    <span>
      <span class="bar role-share">
        <i class="allocated" style={{ width: share }} />
        <b class="due" style={{ left: percent(due) }} />
        {bracket("guarantee")}
        {bracket("limit")}
      </span>
      {share} <small>{`(fair share ${percent(due)})`}</small>
    </span>
  );
}
