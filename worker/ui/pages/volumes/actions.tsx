/** The dialogs that create, attach, move, copy and delete volumes. */
import { useState } from "hono/jsx/dom";
import { instanceName } from "../../../protocol/services/instance-name.ts";
import type { Volume } from "../../../protocol/services/volumes.ts";
import { pathOf } from "../../../sdk/paths.ts";
import { stateWord } from "../../../sdk/views/states.ts";
import { moveVolume } from "../../../sdk/volume-operations/move.ts";
import { hostOf } from "../../../sdk/volume-operations/names.ts";
import { formatAmount, formatCount } from "../../../std/readable.ts";
import { get, search, send } from "../../client/api.ts";
import { PREFIX } from "../../client/links.ts";
import { operator } from "../../client/operator.ts";
import { useRead } from "../../client/read.ts";
import { Store } from "../../client/store.ts";
import { Confirm, fieldValue, openDialog } from "../../parts/dialog.tsx";
import { Field, FileField } from "../../parts/field.tsx";
import { Problem } from "../../parts/loaded.tsx";
import { AgentChoice, useOperation } from "../../parts/operation.tsx";
import type { RowAction } from "../../parts/row-actions.tsx";

/** Counts this tab's changes, so that the list follows them at once. */
export const changes = new Store(0);

function changed(sentence: string): string {
  changes.set(changes.get() + 1);
  return sentence;
}

interface OfVolume {
  readonly volume: Volume;
}

function described(volume: Volume): string {
  const size = formatAmount("disk", volume.size_mb);
  return `${volume.name} (${size}) of ${volume.service} on ${hostOf(volume)}`;
}

export function actionsOf(volume: Volume): readonly RowAction[] {
  const { state } = volume;
  const offered = [
    ["Attach", Attach, state === "detached" && !volume.why],
    ["Move", Move, (state === "in-use" || state === "idle") && !volume.why],
    ["Download", Download, state !== "creating"],
    ["Restore", Restore, state !== "creating" && state !== "in-use"],
    ["Delete", Delete, state !== "in-use"],
  ] as const;
  return offered
    .filter(([, , isOffered]) => isOffered)
    .map(([verb, Dialog]) => ({
      verb,
      isDestructive: verb === "Delete",
      run: () => openDialog(`${verb} volume ${volume.name}`, <Dialog volume={volume} />),
    }));
}

function Move({ volume }: OfVolume) {
  const { run, log } = useOperation();
  const [agent, setAgent] = useState("");
  const act = () =>
    run(async (callbacks) => {
      await moveVolume(operator, volume.id, { ...callbacks, agent });
      return changed(`Moved ${volume.name}.`);
    });
  return (
    <Confirm
      label="Move"
      isReady={agent !== ""}
      command={["volume", "move", volume.name, "--agent", agent || "AGENT"]}
      act={act}
    >
      <p>
        Stops the instances that use {described(volume)}, copies their volumes, and starts them on
        the other machine. The old copies are kept, detached. The data passes through your browser,
        so keep this dialog open and this tab visible.
      </p>
      <AgentChoice placeholder="Choose a machine" exceptId={volume.agent_id} onAgent={setAgent} />
      {log}
    </Confirm>
  );
}

function Download({ volume }: OfVolume) {
  const { id, name, service, state } = volume;
  const live = state === "in-use";
  const file = `${service.slice(1)}/${name}.tar.gz`.replaceAll("/", "-");
  const act = async (): Promise<string> => {
    // The browser would not show why a download is rejected.
    await get("GET /volumes/volume", { id, use: live ? "download-live" : "download" });
    const href = PREFIX + pathOf("GET /volumes/archive", { id, live });
    Object.assign(document.createElement("a"), { href, download: file }).click();
    return "Download started";
  };
  return (
    <Confirm
      label={live ? "Download while in use" : "Download"}
      command={["volume", "download", name, file, ...(live ? ["--live"] : [])]}
      act={act}
    >
      <p>
        Saves {described(volume)} as a gzipped tar archive. The browser cannot detect an incomplete
        archive, so check it with <code>gzip -t</code>, or use the command below.
      </p>
      {live && (
        <p class="warning">
          The volume is in use, so its files may be inconsistent. For a usable backup of a database,
          stop the service first.
        </p>
      )}
    </Confirm>
  );
}

const SLICE_BYTES = 1024 * 1024;

async function* slicesOf(file: Blob): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < file.size; at += SLICE_BYTES)
    yield new Uint8Array(await file.slice(at, at + SLICE_BYTES).arrayBuffer());
}

function Restore({ volume }: OfVolume) {
  const [file, setFile] = useState<File | undefined>(undefined);
  const act = async (): Promise<string> => {
    if (!file?.size) throw new Error("The archive is empty. The volume was not changed.");
    const { entries = 0, warnings = [] } = await operator.volumes.upload(volume.id, slicesOf(file));
    const done = `Restored ${formatCount(entries, "file")}`;
    if (warnings.length > 0) throw new Error(`${done}, with warnings: ${warnings.join(" ")}`);
    return done;
  };
  return (
    <Confirm
      label="Replace all files"
      isDestructive
      isReady={file !== undefined}
      typed={volume.name}
      command={["volume", "upload", volume.name, file?.name ?? "FILE"]}
      act={act}
    >
      <p>
        Replaces all files in {described(volume)}. The volume changes only after the whole archive
        has arrived, so keep this tab open.
      </p>
      <FileField label="Archive (.tar or .tar.gz)" onFile={setFile} />
    </Confirm>
  );
}

function Attach({ volume }: OfVolume) {
  const { id, name, service, member, shared_by } = volume;
  const read = useRead(async () =>
    shared_by
      ? { instances: [] }
      : await get("GET /services/instances", { id: service, limit: 1_000 }),
  );
  const [instance, setInstance] = useState("");
  // A set's volume can go only to its own member.
  const choices = member === undefined ? (read.data?.instances ?? []) : [];
  const act = async (): Promise<string> => {
    await send("POST /volumes/attach", { id, instance: instance || undefined });
    return changed(`Attached ${name}`);
  };
  return (
    <Confirm
      label="Attach"
      isReady={read.data !== undefined && (choices.length < 2 || instance !== "")}
      command={["volume", "attach", name, ...(instance ? ["--instance", instance] : [])]}
      act={act}
    >
      <p>
        {shared_by
          ? `This volume replaces '${volume.path}' of ${service}, whose services must be stopped or unreachable.`
          : `A new instance of ${service} on ${hostOf(volume)} replaces a stopped or unreachable instance.`}{" "}
        The replaced volumes are detached and keep their data. Volumes that were created or detached
        with this one are attached too.
      </p>
      <div>
        {choices.length > 1 && (
          <label>
            Instance to replace
            <select onChange={(event) => setInstance(fieldValue(event))}>
              <option value="">Choose an instance</option>
              {choices.map((it) => (
                <option
                  value={instanceName(it)}
                >{`${instanceName(it)} (${stateWord(it.state)})`}</option>
              ))}
            </select>
          </label>
        )}
      </div>
      <div>{read.error && <Problem error={read.error} />}</div>
    </Confirm>
  );
}

function Delete({ volume: { name, instance_id } }: OfVolume) {
  const { data, error } = useRead(async () => {
    const { volumes } = await get("GET /volumes", { text: instance_id, limit: 1_000 });
    const id = volumes.filter((it) => it.instance_id === instance_id).map((it) => it.id);
    if (id.length === 0) throw new Error(`Volume ${name} no longer exists.`);
    return await send("POST /volumes/delete", { id, plan: true });
  });
  const volumes = data?.volumes ?? [];
  const count = formatCount(volumes.length || 1, "volume");
  const act = async (): Promise<string> => {
    await send("POST /volumes/delete", { id: volumes.map(({ id }) => id) });
    return changed(`Deleted ${count}`);
  };
  return (
    <Confirm
      label={`Delete ${count}`}
      isDestructive
      isReady={data !== undefined && !error}
      typed={name}
      command={data && ["volume", "delete", ...volumes.map((it) => it.name)]}
      act={act}
    >
      <p>
        This permanently deletes the data, and frees the resources reserved for the instance. All
        volumes of an instance are deleted together:
      </p>
      <ul>
        {volumes.map((it) => (
          <li key={it.id}>{described(it)}</li>
        ))}
      </ul>
      <div>{error && <Problem error={error} />}</div>
    </Confirm>
  );
}

export function openNewVolume(): void {
  openDialog("New volume", <NewVolume />);
}

function NewVolume() {
  const [terms, setTerms] = useState({ service: "", agent: "", member: "" });
  const set = (name: keyof typeof terms) => (text: string) =>
    setTerms((old) => ({ ...old, [name]: text.trim() }));
  const { service, agent, member } = terms;
  const act = async (): Promise<string> => {
    if (!/^\d*$/.test(member)) throw new Error("The member must be a whole number, such as 0.");
    const { agents } = await search("agents", { name: agent, state: ["live"], fields: ["id"] });
    if (agents.length > 1)
      throw new Error(`${agents.length} agents are named ${agent}. Enter the ID of one of them.`);
    const { volumes } = await send("POST /volumes/create", {
      service,
      agent: agents[0]?.id ?? agent,
      member: member ? Number(member) : undefined,
    });
    return changed(`Creating ${volumes.map(({ name }) => name).join(", ")}`);
  };
  return (
    <Confirm label="Create" isReady={service !== "" && agent !== ""} act={act}>
      <p>
        Creates an empty, detached copy of a service's volumes on a machine, into which you can
        restore an archive. To move a service with its data, choose Move in its volume's row
        instead.
      </p>
      <Field label="Service" hint="/shop/db" onText={set("service")} />
      <Field label="Machine" hint="hostname or ID" onText={set("agent")} />
      <Field label="Member (only for a set)" hint="0" onText={set("member")} />
    </Confirm>
  );
}
