/** Shows a plan's changes under the Compose file's keys, instead of the definitions' fields. */

import { posix } from "node:path";
import { ARCHIVE_FOLDER, IMAGE_VOLUMES } from "../../worker/protocol/files/project-files.ts";
import type { Changed, FieldChange } from "../../worker/protocol/services/answers.ts";
import type { AppFile } from "../../worker/protocol/services/app.ts";
import { localPathOf, VOLUME_LABEL } from "../../worker/protocol/services/volumes.ts";
import { idOf } from "./model.ts";
import type { Plan } from "./plan.ts";

const KEYS: readonly (readonly [RegExp, string])[] = [
  [/^container\.docker\.image$/, "image"],
  [/^env\./, "environment."],
  [/^args$/, "command"],
  [/^instances$/, "deploy.replicas"],
  [/^dependencies$/, "depends_on"],
  [/^healthChecks(?:\[0\])?/, "healthcheck"],
  [/^rimrock\.publish/, "ports"],
  [/^rimrock\.(?=hosts|backup|pool)/, "x-rimrock."],
  [
    new RegExp(`^files\\.(?:mounts|${ARCHIVE_FOLDER})/\\d+-(.*?)(?:\\.[\\da-f]{12})?$`),
    "files of $1",
  ],
];
const MOUNT_FIELD = /^container\.volumes\b/;

type Mounting = Pick<AppFile, "container" | "labels">;
type Volume = NonNullable<NonNullable<Mounting["container"]>["volumes"]>[number];

export function inComposeTerms(changed: Changed, { facts, services, group }: Plan): Changed {
  const names = new Map([...services.keys()].map((name) => [`${group.id}/${idOf(name)}`, name]));
  const shown = changed.plan.services.map((service) => {
    const name = names.get(service.id) ?? "";
    const [before, after] = [facts.stored.get(name), services.get(name)?.definition];
    if (!before || !after) return service;
    const others = service.fields.filter(({ field }) => !MOUNT_FIELD.test(field));
    const mounts = others.length < service.fields.length ? mountChanges(before, after) : [];
    return { ...service, fields: [...mounts, ...others.map(withKey)] };
  });
  return { ...changed, plan: { ...changed.plan, services: shown } };
}

function withKey(change: FieldChange): FieldChange {
  const key = KEYS.find(([pattern]) => pattern.test(change.field));
  return key ? { ...change, field: change.field.replace(...key) } : change;
}

function mountChanges(before: Mounting, after: Mounting): readonly FieldChange[] {
  const [old, next] = [mountTexts(before), mountTexts(after)];
  return [...new Set([...old.keys(), ...next.keys()])].flatMap((target) => {
    const change = { before: old.get(target), after: next.get(target) };
    return change.before === change.after ? [] : { field: "volumes", ...change, restarts: true };
  });
}

/** By target, in Compose's short syntax. */
function mountTexts({ container, labels = {} }: Mounting): ReadonlyMap<string, string> {
  const sourceOf = ({ shared, hostPath = "", secret }: Volume): string => {
    if (secret) return `secret ${secret}`;
    if (!shared) return hostPath.startsWith("/") ? hostPath : "(local files)";
    const { name = "", subPath = "" } = shared;
    const local = labels[VOLUME_LABEL + name];
    return localPathOf(local, subPath) ?? (local ? posix.join(name, subPath) : "(anonymous)");
  };
  const entryOf = (it: Volume): [string, string] => [
    it.containerPath ?? "",
    it.containerPath === IMAGE_VOLUMES
      ? "the image's VOLUMEs"
      : `${sourceOf(it)}:${it.containerPath}${it.mode === "RO" ? ":ro" : ""}`,
  ];
  return new Map(container?.volumes?.map(entryOf));
}
