/** A service's backups. They have a tab of their own, because listing them starts a task. */

import { useState } from "hono/jsx/dom";
import { KNOWN } from "../../../protocol/known-messages.ts";
import type { Service } from "../../../protocol/services/answers.ts";
import type { VolumeBackup } from "../../../protocol/services/backups.ts";
import { backupColumns, missingBackupText } from "../../../sdk/views/backup.ts";
import { backUpService, listBackups } from "../../../sdk/volume-operations/backups.ts";
import { hostOf } from "../../../sdk/volume-operations/names.ts";
import { restoreService } from "../../../sdk/volume-operations/restore.ts";
import { operator } from "../../client/operator.ts";
import { useRead } from "../../client/read.ts";
import { Confirm, fieldValue, openDialog } from "../../parts/dialog.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { AgentChoice, useOperation, Warnings } from "../../parts/operation.tsx";
import { Empty, Facts, Section } from "../../parts/page.tsx";
import { RowActions } from "../../parts/row-actions.tsx";
import { State } from "../../parts/state.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Time } from "../../parts/time.tsx";

interface Series {
  readonly service: Service;
  readonly member: number | undefined;
}

export function Backups({ service }: { readonly service: Service }) {
  const members = [...new Set(service.volumes?.flatMap(({ member }) => member ?? []))].sort(
    (a, b) => a - b,
  );
  const [chosen, choose] = useState<number | undefined>(undefined);
  const member = chosen ?? members[0];
  if (!service.definition.rimrock.backup)
    return <Empty>{missingBackupText(service) ?? "This service has no backups of its own."}</Empty>;
  return (
    <div>
      <p hidden={members.length < 2}>
        <select aria-label="Member" onChange={(event) => choose(Number(fieldValue(event)))}>
          {members.map((it) => (
            <option key={it} value={it}>{`Member ${it}`}</option>
          ))}
        </select>
      </p>
      <BackupSchedule service={service} member={member} />
      <BackupList key={`${service.id} ${member}`} service={service} member={member} />
    </div>
  );
}

function BackupSchedule({ service, member }: Series) {
  const { schedule = "", repository, keep } = service.definition.rimrock.backup ?? {};
  const { next, restored } = service.backup_series?.find((it) => it.member === member) ?? {};
  const words = typeof schedule === "string" ? [schedule] : Object.values(schedule);
  return (
    <Section title="Schedule">
      <Facts
        facts={{
          Schedule: <code>{words.join(" ")}</code>,
          "Next backup": next && <Time at={next} exact />,
          Repository: repository,
          "Backups kept": keep,
          "Last restore": restored && (
            <span>
              {`Backup ${restored.backup}, `}
              <Time at={restored.at} />
            </span>
          ),
        }}
      />
    </Section>
  );
}

function BackupList(series: Series) {
  const {
    service: { id },
    member,
  } = series;
  const load = async () => {
    const warnings: string[] = [];
    const backups = await listBackups(operator, id, {
      member,
      onWarning: (it) => warnings.push(it),
    }).catch((cause) => {
      // The first backup creates the repository, so until then its absence is not a failure.
      const isNew = !series.service.volumes?.some((it) => it.last_backup);
      if (!isNew || !String(cause).includes(KNOWN.noRepository)) throw cause;
      warnings.push("there is no repository yet; the first backup creates it");
      return [];
    });
    return { rows: backups.toReversed(), warnings };
  };
  const read = useRead(load, { keys: [series.service.volumes?.map((it) => it.last_backup)] });
  const backUp = () => openDialog(`Back up ${id}`, <BackUp {...series} onEnd={read.refresh} />);
  return (
    <Section
      title="Backups"
      aside={
        <button type="button" onClick={backUp}>
          Back up now…
        </button>
      }
    >
      <Warnings warnings={read.data?.warnings ?? []} />
      <Loaded
        read={read}
        what="the backups"
        show={({ rows }) =>
          rows.length === 0 ? (
            <Empty>There are no backups yet.</Empty>
          ) : (
            <Table label="Backups" columns={columnsOf(series)} rows={rows} keyOf={(it) => it.id} />
          )
        }
      />
    </Section>
  );
}

function columnsOf(series: Series): readonly Column<VolumeBackup>[] {
  const restore = (backup: VolumeBackup) => ({
    verb: "Restore",
    run: () => openDialog(`Restore ${series.service.id}`, <Restore {...series} backup={backup} />),
  });
  return [
    {
      head: "State",
      cell: ({ suspect }) => (
        <State state={suspect ? "suspect" : "saved"} mark={suspect ? "failed" : "done"} />
      ),
    },
    { head: "Backup", kind: "name", cell: backupColumns.ID },
    { head: "Time", cell: ({ time }) => <Time at={time} /> },
    { head: "Volumes", cell: backupColumns.VOLUMES },
    { head: "Size", kind: "number", cell: backupColumns.SIZE },
    { head: "Note", kind: "text", cell: (it) => it.suspect ?? backupColumns.NOTE(it) },
    {
      head: "Actions",
      kind: "actions",
      cell: (it) => <RowActions of={it.id} actions={[restore(it)]} />,
    },
  ];
}

function commandOf(verb: string, { service, member }: Series): readonly string[] {
  return ["volume", verb, service.id, ...(member === undefined ? [] : ["--member", `${member}`])];
}

function BackUp({ service, member, onEnd }: Series & { onEnd(): void }) {
  const { run, log } = useOperation();
  const act = () =>
    run(async (callbacks) => {
      const { id } = await backUpService(operator, service.id, { ...callbacks, member }).finally(
        onEnd,
      );
      return `Saved backup ${id}.`;
    });
  return (
    <Confirm label="Back up now" command={commandOf("backup", { service, member })} act={act}>
      <p>
        The service keeps running, and the backup continues if you close this dialog. A manual
        backup never replaces a scheduled one.
      </p>
      {log}
    </Confirm>
  );
}

function Restore({ service, member, backup }: Series & { readonly backup: VolumeBackup }) {
  const { run, log } = useOperation();
  const [agent, setAgent] = useState("");
  const home = service.volumes?.find(
    (it) => it.state !== "detached" && it.member === member && !it.why,
  );
  const act = () =>
    run(async (callbacks) => {
      await restoreService(operator, service.id, {
        ...callbacks,
        member,
        backup: backup.id,
        agent: agent || undefined,
      });
      return `Restored backup ${backup.id}.`;
    });
  const flags = ["--backup", backup.id, ...(agent ? ["--agent", agent] : [])];
  return (
    <Confirm
      label="Restore"
      isDestructive
      isReady={Boolean(agent || home)}
      command={[...commandOf("restore", { service, member }), ...flags]}
      act={act}
    >
      <p>
        Restarts {service.id} with the data of backup {backup.id}, which was made{" "}
        <Time at={backup.time} />. Newer data stays in the old volumes, which are detached. Keep
        this dialog open until the restore has finished.
      </p>
      <AgentChoice
        placeholder={home ? `${hostOf(home)} (current)` : "Choose a machine"}
        exceptId={home?.agent_id}
        onAgent={setAgent}
      />
      {log}
    </Confirm>
  );
}
