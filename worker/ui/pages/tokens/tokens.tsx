/** The cluster's credentials. */

import { useState } from "hono/jsx/dom";
import { KeyRound } from "lucide";
import { descendantsOf } from "../../../protocol/access/token-lineage.ts";
import type * as rimrock from "../../../protocol/rimrock/operator.ts";
import { createTeamToken } from "../../../sdk/team-token.ts";
import { DURATION_FORM, parseDurationMs } from "../../../std/duration.ts";
import { formatCount } from "../../../std/readable.ts";
import { get, send } from "../../client/api.ts";
import { PREFIX } from "../../client/links.ts";
import { useParameters } from "../../client/location.ts";
import { operator } from "../../client/operator.ts";
import { useRead } from "../../client/read.ts";
import { Copyable, Id } from "../../parts/copy.tsx";
import { Confirm, closeDialog, fieldValue, openDialog } from "../../parts/dialog.tsx";
import { Field } from "../../parts/field.tsx";
import { Chips, SearchField } from "../../parts/list/filter-bar.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Page } from "../../parts/page.tsx";
import { RowActions } from "../../parts/row-actions.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Tag } from "../../parts/tag.tsx";
import { Time } from "../../parts/time.tsx";

/** Each machine has a key, so the list can be long. */
const SHOWN = 200;
const NAMED = 20;

const columnsOf = (all: readonly rimrock.Token[]): readonly Column<rimrock.Token>[] => [
  {
    head: "User or machine",
    kind: "name",
    cell: ({ machine, principal }) => machine ?? principal,
  },
  { head: "Kind", cell: ({ kind, form }) => <Tag>{`${kind} ${form}`}</Tag> },
  {
    head: "Teams",
    kind: "text",
    cell: ({ roles }) => roles?.map((role) => <Tag key={role}>{role}</Tag>),
  },
  { head: "Description", kind: "text", cell: ({ description }) => description },
  { head: "ID", kind: "extra", cell: ({ id }) => <Id id={id} /> },
  { head: "Created", kind: "number", cell: ({ created }) => <Time at={created * 1_000} /> },
  {
    head: "Expires",
    kind: "number",
    cell: ({ expires }) => (expires ? <Time at={expires * 1_000} /> : "never"),
  },
  {
    head: "Actions",
    kind: "actions",
    cell: (token) => (
      <RowActions
        of={token.machine ?? token.principal}
        actions={[{ verb: "Revoke", isDestructive: true, run: () => confirmRevoke(token, all) }]}
      />
    ),
  },
];

export function TokensPage() {
  const text = useParameters().get("text") ?? "";
  const read = useRead(() => get("GET /tokens", {}), { on: { types: ["audit"] } });
  const found = (read.data?.tokens ?? [])
    .filter((token) => Object.values(token).join(" ").includes(text))
    .reverse();
  const rest = found.length > SHOWN ? ` The newest ${SHOWN} are listed; search for others.` : "";
  const create = {
    label: "New token…",
    title: "Create a token",
    keys: ["n"],
    run: () => openNewToken(),
  };
  return (
    <Page
      title="Tokens"
      summary={found.length > 0 && `${formatCount(found.length, "credential")}.${rest}`}
      command={["token", "list"]}
      actions={read.data ? [create] : []}
    >
      <div class="controls">
        <SearchField what="credentials" text={text} />
      </div>
      <Loaded
        read={read}
        what="the credentials"
        show={() =>
          found.length > 0 ? (
            <Table
              label="Credentials"
              columns={columnsOf(read.data?.tokens ?? [])}
              rows={found.slice(0, SHOWN)}
              keyOf={({ id }) => id}
            />
          ) : text ? (
            <Empty>
              No credential matches <Chips names={["text"]} />
            </Empty>
          ) : (
            <Empty
              icon={KeyRound}
              title="No tokens"
              command={["token", "create", "--team", "physics"]}
            >
              A token gives a colleague, a framework or a new machine access to this cluster.
            </Empty>
          )
        }
      />
    </Page>
  );
}

function confirmRevoke(token: rimrock.Token, all: readonly rimrock.Token[]): void {
  const { id, kind, form, principal, machine } = token;
  openDialog(
    `Revoke the ${kind} ${form} of ${machine ?? principal}?`,
    <Revoke id={id} created={descendantsOf(token, all)} />,
  );
}

function Revoke({
  id,
  created,
}: {
  readonly id: string;
  readonly created: readonly rimrock.Token[];
}) {
  const [recursive, setRecursive] = useState(false);
  const tokens = created.filter(({ form }) => form !== "key");
  const keys = created.length - tokens.length;
  const act = () =>
    send("DELETE /tokens/:id", { id, recursive: recursive || undefined }).then(() => "Revoked");
  return (
    <Confirm
      label={`Revoke ${formatCount(1 + (recursive ? tokens.length : 0), "credential")}`}
      isDestructive
      command={["token", "revoke", id, ...(recursive ? ["--recursive"] : [])]}
      act={act}
    >
      <p>
        All sessions and connections that use this credential are closed immediately. This cannot be
        undone.
      </p>
      {tokens.length > 0 && (
        <div>
          <p>
            The following credentials were created with this one, and stay valid unless you choose
            to revoke them too:{" "}
            {tokens
              .slice(0, NAMED)
              .map((it) => `${it.principal} (${it.kind})`)
              .join(", ")}
            {tokens.length > NAMED && `, and ${tokens.length - NAMED} more`}.
          </p>
          <label>
            These credentials
            <select onChange={(event) => setRecursive(fieldValue(event) === "revoke")}>
              <option value="keep">stay valid</option>
              <option value="revoke">are revoked too</option>
            </select>
          </label>
        </div>
      )}
      {keys > 0 && (
        <p>
          The keys of {formatCount(keys, "machine")} that joined with this credential stay valid. To
          revoke them too, run <code>rimrock token revoke --machines {id}</code> instead.
        </p>
      )}
    </Confirm>
  );
}

const KINDS = {
  viewer: "viewer: reads everything",
  team: "team member: works in one team",
  operator: "operator: manages the cluster",
  framework: "framework: a scheduler program",
  fleet: "fleet: a runner that starts and stops machines",
};

/** The default. A runner whose token expires can no longer stop its machines. */
function lifetimeOf(kind: string): string {
  return kind === "fleet" ? "" : "30d";
}

const NEW_TERMS = { kind: "viewer", name: "", team: "", roles: "", lifetime: "30d" };

function withKind(terms: typeof NEW_TERMS, kind: string): typeof NEW_TERMS {
  const isSame = lifetimeOf(kind) === lifetimeOf(terms.kind);
  return { ...terms, kind, lifetime: isSame ? terms.lifetime : lifetimeOf(kind) };
}

/** With a `team`, the form starts as access for one of its members. */
export function openNewToken(team?: string): void {
  const initial = team ? { ...NEW_TERMS, kind: "team", team } : NEW_TERMS;
  openDialog("New token", <NewToken initial={initial} />);
}

function NewToken({ initial }: { readonly initial: typeof NEW_TERMS }) {
  const [terms, setTerms] = useState(initial);
  const set = (name: keyof typeof terms) => (text: string) =>
    setTerms((old) => ({ ...old, [name]: text.trim() }));
  const setKind = (kind: string): void => setTerms((old) => withKind(old, kind));
  const { kind, name, team } = terms;
  const isTeam = kind === "team";
  const act = async (): Promise<string> => {
    const lifetime = terms.lifetime ? parseDurationMs(terms.lifetime) : undefined;
    if (lifetime?.ok === false) throw new Error(`Enter the lifetime as ${DURATION_FORM}.`);
    const lifetime_seconds = (lifetime?.value ?? 0) / 1_000;
    if (isTeam) {
      const url = location.origin + PREFIX;
      const asked = { team, url, description: name, lifetime_seconds };
      const { login, warning } = await createTeamToken(operator, asked);
      const lead =
        "Send this line to your colleague privately. It logs them in, and will not be shown again.";
      openDialog(`Access to team ${team}`, <Created lead={lead} text={login} warning={warning} />);
      return "Created";
    }
    const roles = kind === "framework" && terms.roles ? terms.roles.split(/[\s,]+/) : undefined;
    const asked = { kind, principal: name, roles, lifetime_seconds };
    const { token } = await send("POST /tokens", {}, asked);
    const lead = "Copy the token now. It will not be shown again.";
    openDialog(`Token for ${name}`, <Created lead={lead} text={token} />);
    return "Created";
  };
  return (
    <Confirm label="Create" isReady={(isTeam ? team : name) !== ""} act={act}>
      <Field label={isTeam ? "Colleague's name" : "User or program name"} onText={set("name")} />
      <label>
        Kind
        <select onChange={(event) => setKind(fieldValue(event))}>
          {Object.entries(KINDS).map(([value, title]) => (
            <option value={value} selected={value === kind}>
              {title}
            </option>
          ))}
        </select>
      </label>
      <div>
        {isTeam && (
          <Field key="team" label="Team" initial={team} hint="physics" onText={set("team")} />
        )}
        {kind === "framework" && (
          <Field
            key="roles"
            label="Roles"
            initial={terms.roles}
            hint="web, batch"
            onText={set("roles")}
          />
        )}
      </div>
      <div>
        <Field
          key={lifetimeOf(kind)}
          label="Lifetime"
          initial={lifetimeOf(kind)}
          hint="never expires"
          onText={set("lifetime")}
        />
      </div>
    </Confirm>
  );
}

interface CreatedProps {
  readonly lead: string;
  readonly text: string;
  readonly warning?: string;
}

function Created({ lead, text, warning }: CreatedProps) {
  return (
    <div>
      <p>{lead}</p>
      <Copyable text={text} />
      {warning && <p class="warning">{warning}</p>}
      <div class="buttons">
        <button type="button" onClick={closeDialog}>
          Done
        </button>
      </div>
    </div>
  );
}
