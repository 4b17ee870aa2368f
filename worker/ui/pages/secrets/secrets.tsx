/** The stored secrets. The API never returns their values. */
import { LockKeyhole } from "lucide";
import type { SecretInfo } from "../../../protocol/rimrock/operator.ts";
import { formatCount } from "../../../std/readable.ts";
import { get } from "../../client/api.ts";
import { useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { Chips, SearchField } from "../../parts/list/filter-bar.tsx";
import { Loaded, ReadProblem } from "../../parts/loaded.tsx";
import { Empty, Page } from "../../parts/page.tsx";
import { RowActions } from "../../parts/row-actions.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Tag } from "../../parts/tag.tsx";
import { Time } from "../../parts/time.tsx";
import { actionsOf, openNewSecret } from "./actions.tsx";
import { type Dependent, Dependents, useDependents } from "./dependents.tsx";

const SHOWN = 200;

const columnsOf = (dependents: readonly Dependent[] | undefined): readonly Column<SecretInfo>[] => [
  { head: "Name", kind: "name", cell: ({ name }) => name },
  { head: "Version", kind: "number", cell: ({ version }) => version },
  {
    head: "Used by",
    kind: "text",
    cell: ({ name }) =>
      dependents && (
        <Dependents of={dependents.filter(({ secrets }) => secrets.includes(name))} shown={4} />
      ),
  },
  {
    head: "Usable by",
    kind: "text",
    cell: ({ users: { roles = [], principals = [] } }) =>
      [
        "operators",
        ...roles.map((role) => `team ${role}`),
        ...principals.map((name) => `user ${name}`),
      ].map((user) => <Tag key={user}>{user}</Tag>),
  },
  {
    head: "Updated",
    cell: ({ updated, updated_by }) => (
      <span>
        <Time at={updated * 1_000} />
        <span class="muted">{updated_by && ` by ${updated_by}`}</span>
      </span>
    ),
  },
  {
    head: "Actions",
    kind: "actions",
    cell: (secret) => <RowActions of={secret.name} actions={actionsOf(secret)} />,
  },
];

export function SecretsPage() {
  const text = useParameters().get("text") ?? "";
  const read = useRead(() => get("GET /secrets", {}), { on: { types: ["audit"] } });
  const dependents = useDependents("*");
  const all = read.data?.secrets ?? [];
  const found = all.filter(({ name }) => name.toLowerCase().includes(text.trim().toLowerCase()));
  const empty = text ? (
    <Empty>
      No secret matches <Chips names={["text"]} />
    </Empty>
  ) : (
    <Empty icon={LockKeyhole} title="No secrets" command={["secret", "set", "db-password"]}>
      A secret gives a task a password or a key, without putting it into a definition.
    </Empty>
  );
  const rest = found.length > SHOWN ? ` The first ${SHOWN} are listed; search for others.` : "";
  const create = {
    label: "New secret…",
    title: "Create a secret",
    keys: ["n"],
    run: openNewSecret,
  };
  return (
    <Page
      title="Secrets"
      summary={
        found.length > 0 && `${formatCount(found.length, "secret")}. Values are never shown.${rest}`
      }
      command={["secret", "list"]}
      actions={read.data ? [create] : []}
    >
      <div class="controls">
        <SearchField what="secrets" text={text} />
      </div>
      <ReadProblem read={dependents} what="the services and jobs that use secrets" />
      <Loaded
        read={read}
        what="the secrets"
        show={() =>
          found.length === 0 ? (
            empty
          ) : (
            <Table
              label="Secrets"
              columns={columnsOf(dependents.data)}
              rows={found.slice(0, SHOWN)}
              keyOf={({ name }) => name}
            />
          )
        }
      />
    </Page>
  );
}
