/**
 * Access lists in Mesos' JSON. Mesos ignores unknown keys, so a misspelt list allows everything
 * there. Here it is refused.
 */

import { REQUEST_JSON } from "../../protocol/limits.ts";
import { describeDecodeError } from "../../protocol/wire/decode-error.ts";
import { parseJson } from "../../protocol/wire/json-text.ts";
import { nearest } from "../../std/nearest.ts";
import { repeatedKey } from "../../std/repeated-key.ts";
import { err, ok, type Result } from "../../std/result.ts";
import {
  type AclEntry,
  type Acls,
  AUTHORIZABLE_PATHS,
  type Entity,
  isListName,
  type ListName,
  objectFields,
  UNNAMED_OBJECTS,
} from "./acls.ts";

/** Characters of a file, and names in all its entries: calls search the lists one by one. */
export const ACLS_LENGTH_MAX = 500_000;
const NAMES_MAX = 10_000;
const QUOTED_LENGTH = 80;

/** Lists of early Mesos releases, and their successors. */
const RENAMED = new Map([
  ["shutdown_frameworks", "teardown_frameworks"],
  ["set_quotas", "update_quotas"],
  ["remove_quotas", "update_quotas"],
]);

/** The error names the place and the mistake. */
export function parseAcls(text: string): Result<Acls, string> {
  if (text.length > ACLS_LENGTH_MAX) {
    return err(`the file has more than ${ACLS_LENGTH_MAX} characters`);
  }
  const json = parseJson(text, REQUEST_JSON);
  if (!json.ok) return err(describeDecodeError(json.error));
  const twice = repeatedKey(text);
  if (twice !== undefined) return err(twice);
  const file = membersOf(json.value, "the file", ["permissive", ...Object.keys(objectFields)]);
  if (!file.ok) return file;
  const permissive = file.value.get("permissive") ?? true;
  if (![true, false, "true", "false"].some((valid) => valid === permissive)) {
    return err("permissive must be true or false");
  }
  const lists: { [L in ListName]?: AclEntry[] } = {};
  let names = 0;
  for (const list of [...file.value.keys()].filter(isListName)) {
    const entries: AclEntry[] = [];
    for (const [at, value] of repeated(file.value.get(list)).entries()) {
      const entry = parseEntry(list, value, `${list}[${at}]`);
      if (!entry.ok) return entry;
      entries.push(entry.value);
      names += Object.values(entry.value).flat().length;
    }
    lists[list] = entries;
  }
  if (names > NAMES_MAX) return err(`the entries have more than ${NAMES_MAX} names`);
  return ok({ permissive: String(permissive) === "true", lists });
}

function parseEntry(list: ListName, value: unknown, place: string): Result<AclEntry, string> {
  const field = objectFields[list];
  const entry = membersOf(value, place, ["principals", field]);
  if (!entry.ok) return entry;
  const principals = parseEntity(entry.value.get("principals"), `${place}.principals`);
  if (!principals.ok) return principals;
  const objects = parseEntity(entry.value.get(field), `${place}.${field}`);
  if (!objects.ok) return objects;
  if (typeof objects.value !== "string") {
    if (list in UNNAMED_OBJECTS)
      return err(
        `${place}.${field} must have the type ANY or NONE, because this list cannot name individual objects`,
      );
    if (field === "paths" && !objects.value.every((path) => AUTHORIZABLE_PATHS.includes(path))) {
      return err(`${place}.paths may only name ${AUTHORIZABLE_PATHS.join(", ")}`);
    }
  }
  return ok({ principals: principals.value, objects: objects.value });
}

function parseEntity(value: unknown, place: string): Result<Entity, string> {
  if (value === undefined) return err(`${place} is missing`);
  const entity = membersOf(value, place, ["type", "values"]);
  if (!entity.ok) return entity;
  const type = entity.value.get("type") ?? "SOME";
  if (type === "ANY" || type === "NONE") return ok(type);
  if (type !== "SOME") return err(`${place}.type must be ANY, NONE or SOME; put names in 'values'`);
  const values = repeated(entity.value.get("values"));
  const areNames = values.every((name) => typeof name === "string");
  return areNames ? ok(values) : err(`${place}.values must be a list of strings`);
}

/** A single value counts as a list of one. */
function repeated(value: unknown): readonly unknown[] {
  return [value ?? []].flat();
}

function membersOf(
  value: unknown,
  place: string,
  keys: readonly string[],
): Result<ReadonlyMap<string, unknown>, string> {
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    return err(`${place} must be a JSON object`);
  }
  const unknown = Object.keys(value).find((key) => !keys.includes(key));
  if (unknown === undefined) return ok(new Map(Object.entries(value)));
  const key = unknown.slice(0, QUOTED_LENGTH);
  const meant = keys.length === 2 ? keys.join("' and '") : (RENAMED.get(key) ?? nearest(key, keys));
  return err(`${place} has the unknown key '${key}'${meant ? `; use '${meant}'` : ""}`);
}

export function aclsJson({ permissive, lists }: Acls): string {
  const entityJson = (entity: Entity) =>
    typeof entity === "string" ? { type: entity } : { values: entity };
  const file: Record<string, unknown> = { permissive };
  for (const list of Object.keys(lists).filter(isListName)) {
    file[list] = lists[list]?.map(({ principals, objects }) => ({
      principals: entityJson(principals),
      [objectFields[list]]: entityJson(objects),
    }));
  }
  return JSON.stringify(file);
}
