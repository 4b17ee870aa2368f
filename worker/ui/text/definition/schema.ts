/** Looks up the fields and values that a published JSON Schema allows at a place in a file. */

export interface Schema {
  readonly $ref?: string;
  readonly description?: string;
  readonly type?: string | readonly string[];
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
  readonly anyOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema | undefined>>;
  readonly additionalProperties?: Schema | boolean;
  readonly definitions?: Readonly<Record<string, Schema | undefined>>;
}

/** One level down: to the value of `key` in an object that has `siblings`, or to a list's item. */
export type Step = { readonly key: string; readonly siblings: readonly string[] } | "ITEM";

export interface Field {
  readonly name: string;
  readonly types: readonly string[];
  readonly description: string | undefined;
  /** Empty if the value is free. */
  readonly values: readonly unknown[];
}

/** The cluster reads a definition as a pod or a group only if it has one of these fields. */
const MARKED_BY: Readonly<Record<string, readonly string[]>> = {
  "#/definitions/PodFile": ["containers"],
  "#/definitions/GroupFile": ["apps", "pods", "groups", "enforceRole"],
};

/** The fields that the object at `path`, which has `siblings`, may still get. */
export function fieldsAt(
  root: Schema,
  path: readonly Step[],
  siblings: readonly string[],
): readonly Field[] {
  const objects = bestFitting(schemasAt(root, path), siblings);
  const names = new Set(objects.flatMap(({ properties = {} }) => Object.keys(properties)));
  return [...names]
    .filter((name) => !siblings.includes(name) && name !== "$schema")
    .map((name) => fieldOf(name, below(root, objects, name)))
    .filter(({ description = "" }) => !/^Deprecated|It has no effect\.$/.test(description));
}

export function fieldAt(root: Schema, path: readonly Step[]): Field {
  const name = path.findLast((step) => step !== "ITEM")?.key ?? "";
  return fieldOf(name, schemasAt(root, path));
}

function fieldOf(name: string, schemas: readonly Schema[]): Field {
  const types = [...new Set(schemas.flatMap(({ type = [] }) => type))];
  const values = schemas.flatMap((it) => it.enum ?? (it.const === undefined ? [] : [it.const]));
  return {
    name,
    types: types.map((type) => (type === "array" ? "list" : type)),
    description: schemas.find(({ description }) => description)?.description,
    values: types.join() === "boolean" ? [true, false] : [...new Set(values)],
  };
}

function schemasAt(root: Schema, path: readonly Step[]): readonly Schema[] {
  return path.reduce<readonly Schema[]>(
    (schemas, step) =>
      step === "ITEM"
        ? schemas.flatMap(({ items }) => (items ? alternatives(root, items) : []))
        : below(root, bestFitting(schemas, step.siblings), step.key),
    alternatives(root, root),
  );
}

function below(root: Schema, objects: readonly Schema[], key: string): readonly Schema[] {
  return objects.flatMap(({ properties = {}, additionalProperties: others }) => {
    const schema = Object.hasOwn(properties, key) ? properties[key] : others;
    return typeof schema === "object" ? alternatives(root, schema) : [];
  });
}

/** The schema itself comes first, because a field's description beats that of its type. */
function alternatives(root: Schema, given: Schema): readonly Schema[] {
  const schema = { ...root.definitions?.[given.$ref?.replace(/.*\//, "") ?? ""], ...given };
  return [schema, ...(schema.anyOf ?? []).flatMap((each) => alternatives(root, each))];
}

/** Of several kinds of object, those that know most of the keys that are already written. */
function bestFitting(schemas: readonly Schema[], keys: readonly string[]): readonly Schema[] {
  const objects = schemas.filter((it) => it.properties ?? it.additionalProperties);
  const scores = objects.map(({ $ref = "", properties = {} }) => {
    const marks = MARKED_BY[$ref];
    if (marks) return marks.some((mark) => keys.includes(mark)) ? Number.POSITIVE_INFINITY : -1;
    return keys.filter((key) => Object.hasOwn(properties, key)).length;
  });
  return objects.filter((_, at) => scores[at] === Math.max(...scores));
}
