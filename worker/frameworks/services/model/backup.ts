/** The field `rimrock.backup`. */

import * as v from "valibot";
import { type Schedule, scheduleOf } from "../../../protocol/jobs/job.ts";
import {
  BACKUPS_MAX,
  type BackupOptions,
  requiredSecrets,
} from "../../../protocol/services/backups.ts";
import {
  isResident,
  persistentVolumesOf,
  type RunSpec,
  sharedVolumesOf,
} from "../../../protocol/services/run-spec.ts";
import { DAY_MS } from "../../../std/periods.ts";
import { withoutUndefined } from "../../../std/plain-json.ts";
import { scheduleSchema } from "../../jobs/model/job-schema.ts";
import { nextDueMs, readTimetable } from "../../jobs/model/schedule.ts";
import type { Problems } from "../../task/refusal.ts";
import { fields, listOf, text, whole } from "../../task/schema.ts";
import { secretNamesOf } from "../../task/secrets.ts";
import { secretSource, word } from "../../task/task-schema.ts";
import { mostInstancesOf } from "./pool.ts";

/** Backends such as sftp and rclone run programs, and others use the machine's credentials. */
const REPOSITORY = /^(?:s3:(?:https?:\/\/)?[\w.:[\]-]{1,260})?\/[^/\p{Cc}]\P{Cc}{0,1000}$/u;
const FAR_FUTURE_MS = 200 * 365 * DAY_MS;

export const backupSchema = fields({
  schedule: scheduleSchema,
  repository: v.pipe(
    text,
    v.check(
      (it) => REPOSITORY.test(it),
      "must be like s3:https://HOST/BUCKET/PREFIX, or an absolute path",
    ),
  ),
  secrets: fields({
    RESTIC_PASSWORD: secretSource,
    AWS_ACCESS_KEY_ID: v.optional(secretSource),
    AWS_SECRET_ACCESS_KEY: v.optional(secretSource),
  }),
  keep: v.optional(whole(1, BACKUPS_MAX), 7),
  command: v.optional(v.pipe(word, v.nonEmpty("must not be empty"))),
  volumes: v.optional(listOf(text)),
});

export function backupScheduleOf({ schedule }: BackupOptions): Schedule {
  return typeof schedule === "string" ? scheduleOf(schedule) : schedule;
}

/** Without their keys. */
export function backupSecretsOf({ rimrock }: RunSpec): readonly string[] {
  return Object.values(rimrock.backup?.secrets ?? {}).flatMap((source) => source.split(":", 1));
}

/** Those of its tasks and of its backups. */
export function allSecretsOf(spec: RunSpec): readonly string[] {
  return [...new Set([...secretNamesOf(spec), ...backupSecretsOf(spec)])];
}

export function volumeNamesOf(spec: RunSpec): readonly string[] {
  return [
    ...persistentVolumesOf(spec).map((it) => it.containerPath),
    ...new Set(sharedVolumesOf(spec).map((it) => it.name)),
  ];
}

export function backedUpVolumesOf(spec: RunSpec): readonly string[] {
  return spec.rimrock.backup ? (spec.rimrock.backup.volumes ?? volumeNamesOf(spec)) : [];
}

/** What a rollback to `old` deploys. It must not end, move or delete the service's backups. */
export function withCurrentBackup(old: RunSpec, current: RunSpec | undefined): RunSpec {
  if (current?.rimrock.backup === undefined) return old;
  const [now, earlier] = [current.rimrock.backup, old.rimrock.backup];
  const isMounted = (name: string): boolean => volumeNamesOf(old).includes(name);
  const left = now.volumes?.filter(isMounted);
  // The current command may write its dump to a volume that the old version lacks.
  const { command, volumes } = backedUpVolumesOf(current).every(isMounted)
    ? now
    : (earlier ?? (left?.length === 0 ? {} : { command: now.command, volumes: left }));
  const keep = Math.max(now.keep, earlier?.keep ?? 0);
  const backup = withoutUndefined({ ...now, command, volumes, keep });
  const spec = { ...old, rimrock: { ...old.rimrock, backup } };
  return [...backupProblems(spec)].length === 0 ? spec : old;
}

export function* backupProblems(spec: RunSpec): Problems {
  const { backup, set, step, everyAgent } = spec.rimrock;
  if (backup === undefined) return;
  const path = "/rimrock/backup";
  const timetable = readTimetable(backupScheduleOf(backup));
  if (!timetable.ok) yield [`${path}/schedule`, timetable.error];
  else if (nextDueMs(backupScheduleOf(backup), FAR_FUTURE_MS) === undefined)
    yield [`${path}/schedule`, "must repeat forever, but ends or never triggers"];
  for (const name of requiredSecrets(backup.repository))
    if (!backup.secrets[name]) yield [`${path}/secrets/${name}`, "is required for S3"];
  const names = volumeNamesOf(spec);
  const { volumes = names } = backup;
  if (names.length === 0) yield [path, "needs a persistent or shared volume"];
  else if (volumes.length === 0 || volumes.some((it) => !names.includes(it)))
    yield [`${path}/volumes`, `must name volumes of the service: ${names.join(", ")}`];
  if (new Set(names).size < names.length) yield [path, "needs volumes with different names"];
  if (step) yield [path, "cannot be used in a step; move it to a service that mounts the volume"];
  if (isResident(spec) && !set && (everyAgent || mostInstancesOf(spec) > 1))
    yield [path, "needs rimrock.set to identify several instances with volumes of their own"];
}
