/** The dialogs that change secrets. A value exists only in its open dialog and in one request. */
import "./secrets.css";
import { useState } from "hono/jsx/dom";
import type { SecretInfo, SecretUsers } from "../../../protocol/rimrock/operator.ts";
import { SECRET_BYTES, SECRET_NAME, SECRET_NAME_RULE } from "../../../protocol/tasks/secrets.ts";
import { backupPasswordText, backupsEncryptedWith } from "../../../sdk/backup-password.ts";
import { formatBytes } from "../../../std/readable.ts";
import { get, send } from "../../client/api.ts";
import { operator } from "../../client/operator.ts";
import { useRead } from "../../client/read.ts";
import { Confirm, fieldValue, openDialog } from "../../parts/dialog.tsx";
import { Field, FileField } from "../../parts/field.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import type { RowAction } from "../../parts/row-actions.tsx";
import { Warnings } from "../../parts/warnings.tsx";
import { Dependents, useDependents } from "./dependents.tsx";

export function actionsOf(secret: SecretInfo): readonly RowAction[] {
  const { name } = secret;
  return [
    { verb: "Replace", run: () => openDialog(`Replace secret ${name}`, <Replace {...secret} />) },
    { verb: "Access", run: () => openDialog(`Access to secret ${name}`, <Access {...secret} />) },
    {
      verb: "Delete",
      isDestructive: true,
      run: () => openDialog(`Delete secret ${name}`, <Delete {...secret} />),
    },
  ];
}

export function openNewSecret(): void {
  openDialog("New secret", <NewSecret />);
}

function NewSecret() {
  const [name, setName] = useState("");
  const value = useValue();
  const { users, fields } = useUsers({});
  const act = async (): Promise<string> => {
    if (!SECRET_NAME.test(name)) throw new Error(SECRET_NAME_RULE);
    const { secrets = [] } = await get("GET /secrets", {});
    if (secrets.some((secret) => secret.name === name))
      throw new Error(`Secret ${name} already exists. Choose another name, or replace its value.`);
    await send("PUT /secrets/:name", { name }, { value: await value.base64(), allow: users });
    return `Created secret ${name}`;
  };
  return (
    <Confirm label="Create" isReady={name !== "" && value.isGiven} act={act}>
      <Field label="Name" hint="shop/db-password" onText={(text) => setName(text.trim())} />
      {value.fields}
      {fields}
    </Confirm>
  );
}

function Replace({ name, version }: SecretInfo) {
  const value = useValue();
  const encrypted = useRead(() => backupsEncryptedWith(operator, name));
  // After a failed read, the secret may be the password of backups too.
  const mayBePassword = encrypted.isCurrent && encrypted.data?.length !== 0;
  const act = async (): Promise<string> => {
    await send("PUT /secrets/:name", { name }, { value: await value.base64() });
    return `Replaced secret ${name}`;
  };
  return (
    <Confirm
      label="Replace"
      isReady={value.isGiven && encrypted.isCurrent}
      typed={mayBePassword ? name : undefined}
      command={["secret", "set", name]}
      act={act}
    >
      <p>
        The value of version {version} cannot be recovered. Running tasks keep it until they
        restart.
      </p>
      <UsedBy name={name} />
      {value.fields}
    </Confirm>
  );
}

function Access({ name, users: before }: SecretInfo) {
  const { users, fields } = useUsers(before);
  const without = (all: SecretUsers, others: SecretUsers): SecretUsers => ({
    roles: all.roles?.filter((role) => !others.roles?.includes(role)),
    principals: all.principals?.filter((it) => !others.principals?.includes(it)),
  });
  const change = { allow: without(users, before), deny: without(before, users) };
  const isChanged = Object.values(change).some((it) => it.roles?.length || it.principals?.length);
  const act = () => send("PUT /secrets/:name", { name }, change).then(() => "Saved");
  return (
    <Confirm label="Save" isReady={isChanged} act={act}>
      {fields}
    </Confirm>
  );
}

function Delete({ name }: SecretInfo) {
  const act = () => send("DELETE /secrets/:name", { name }).then(() => `Deleted secret ${name}`);
  return (
    <Confirm
      label="Delete"
      isDestructive
      typed={name}
      command={["secret", "delete", name]}
      act={act}
    >
      <p>New tasks that need this secret will not start. Running tasks keep its value.</p>
      <UsedBy name={name} />
    </Confirm>
  );
}

export function UsedBy({ name }: { readonly name: string }) {
  const encrypted = useRead(() => backupsEncryptedWith(operator, name));
  return (
    <div>
      <Loaded
        read={useDependents(name)}
        what="the services and jobs that use it"
        show={(dependents) => (
          <p>
            Used by <Dependents of={dependents} shown={20} />
          </p>
        )}
      />
      <Loaded
        read={encrypted}
        what="the backups that need it"
        show={(ids) => <Warnings texts={ids.length > 0 ? [backupPasswordText(ids)] : []} />}
      />
    </div>
  );
}

export function useValue() {
  const [text, setText] = useState("");
  const [file, setFile] = useState<File | undefined>(undefined);
  const bytes = async (): Promise<Uint8Array> => {
    const value = file ?? new Blob([text]);
    if (value.size === 0) throw new Error("The value is empty. Nothing was stored.");
    if (value.size > SECRET_BYTES)
      throw new Error(`The value is larger than the limit of ${formatBytes(SECRET_BYTES)}.`);
    return new Uint8Array(await value.arrayBuffer());
  };
  const base64 = async (): Promise<string> =>
    btoa(Array.from(await bytes(), (byte) => String.fromCharCode(byte)).join(""));
  const fields = (
    <div>
      <label>
        Value
        <textarea
          class="secret-value"
          rows={3}
          autocomplete="off"
          autocapitalize="off"
          spellcheck={false}
          disabled={file !== undefined}
          onInput={(event) => setText(fieldValue(event))}
        />
      </label>
      <div role="status">
        {!file && /^\s|\s$/.test(text) && (
          <p class="warning">The value begins or ends with whitespace, which is stored too.</p>
        )}
      </div>
      <FileField label="Or read it from a file" onFile={setFile} />
    </div>
  );
  return { isGiven: file !== undefined || text !== "", bytes, base64, fields };
}

function useUsers(initial: SecretUsers) {
  const [users, setUsers] = useState(initial);
  const field = (key: keyof SecretUsers, label: string, hint: string) => (
    <Field
      label={label}
      hint={hint}
      initial={initial[key]?.join(", ")}
      onText={(text) =>
        setUsers((old) => ({ ...old, [key]: text.split(",").flatMap((it) => it.trim() || []) }))
      }
    />
  );
  const fields = (
    <div>
      <p class="muted">
        Tasks launched by operators can use every secret. Other tasks need one of these teams or
        users, separated by commas.
      </p>
      <div class="fields">
        {field("roles", "Teams", "web, batch/%")}
        {field("principals", "Users", "alice, ci-*")}
      </div>
    </div>
  );
  return { users, fields };
}
