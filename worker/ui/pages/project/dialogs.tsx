/** The dialogs that act on several services of a project. */

import { replaceSecret, secretUsers } from "../../../sdk/service-settings.ts";
import { backUpGroup, planGroupBackup } from "../../../sdk/volume-operations/group-backup.ts";
import { formatCount } from "../../../std/readable.ts";
import { operator } from "../../client/operator.ts";
import { useRead } from "../../client/read.ts";
import { Confirm, openDialog } from "../../parts/dialog.tsx";
import { useOperation } from "../../parts/operation.tsx";
import { PlanView } from "../../parts/plan.tsx";
import { Warnings } from "../../parts/warnings.tsx";
import { secretApplyNote } from "../../text/project.ts";
import { UsedBy, useValue } from "../secrets/actions.tsx";
import { Planned } from "../service/planned.tsx";

export function openSecret(name: string, group: string): void {
  openDialog(`Replace secret ${name}`, <Secret name={name} group={group} />);
}

function Secret(secret: { readonly name: string; readonly group: string }) {
  const { name, group } = secret;
  const { data: users } = useRead(() => secretUsers(operator, secret));
  const { isGiven, bytes, fields } = useValue();
  return (
    <Planned
      label="Replace and restart"
      request={async (options) => {
        const value = options.plan ? new Uint8Array() : await bytes();
        return replaceSecret(operator, { ...secret, value }, options);
      }}
      isReady={isGiven && users !== undefined}
      note={users && secretApplyNote(name, users)}
    >
      <p>
        {`The old value cannot be recovered, not even by a rollback. Services outside ${group}, and jobs, get the new value at their next start.`}
      </p>
      <UsedBy name={name} />
      {fields}
    </Planned>
  );
}

export function openBackup(group: string): void {
  openDialog(`Back up ${group}`, <BackUp group={group} />);
}

function BackUp({ group }: { readonly group: string }) {
  const { run, log } = useOperation();
  const read = useRead(() => planGroupBackup(operator, group));
  const { backups = [], skipped = [] } = read.data ?? {};
  const act = () =>
    run(async (callbacks) => {
      await backUpGroup(operator, { backups, skipped }, callbacks);
      const rest = skipped.length > 0 ? `, without ${formatCount(skipped.length, "volume")}` : "";
      return `Saved ${formatCount(backups.length, "backup")}${rest}.`;
    });
  const why =
    "they are not in use, or no rimrock.backup (in Compose, x-rimrock.backup) covers them";
  const left = `Not backed up, because ${why}: ${skipped.map(({ name }) => name).join(", ")}`;
  return (
    <Confirm label="Back up now" isReady={backups.length > 0} act={act}>
      <p>The services keep running. Keep this dialog open until the last backup has started.</p>
      <PlanView
        read={read}
        steps={backups}
        show={({ service, member }) => (
          <p>
            Back up <strong>{service}</strong>
            {member !== undefined && `, member ${member}`}
          </p>
        )}
      >
        <Warnings texts={skipped.length > 0 ? [left] : []} />
      </PlanView>
      {log}
    </Confirm>
  );
}
