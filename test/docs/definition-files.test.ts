/** The JSON Schemas of service, job and run files, and the page that lists their fields. */
import { Ajv } from "ajv";
import { expect, test } from "vitest";
import { jobSchema } from "../../worker/frameworks/jobs/model/job-schema.ts";
import { appSchema, READ_ONLY } from "../../worker/frameworks/services/model/app-schema.ts";
import { commonEntries } from "../../worker/frameworks/task/common-fields.ts";
import { parse } from "../../worker/frameworks/task/schema.ts";
import { contractSchemas } from "../../worker/protocol/http/schemas.mjs";
import { SAMPLES } from "../frameworks/model/samples.ts";
import { expectCurrent, table } from "./generated.ts";

const { routes: files, schemas: named } = contractSchemas(
  "worker/protocol/short-form.ts",
  "DefinitionFiles",
);
const nameOf = (ref: string) => ref.replace(/.*\//, "");
const resolve = (schema) => (schema.$ref ? { ...named[nameOf(schema.$ref)], ...schema } : schema);

const inEachCase = (value: string) => [value.toLowerCase(), value.toUpperCase()];

/** A common field's schema shows whether it takes a size. Other fields are known by name. */
const hasUnit = (field: string) =>
  /^(size|maxSize|shmSize|seconds|backoff|maxLaunchDelay)$|Seconds$/.test(field) ||
  (field in commonEntries && parse(commonEntries[field], "1G", "RIMROCK").ok);

/** Closes each object, so that editors mark a misspelled field, and allows sizes and durations. */
function forEditors(schema, used: Record<string, object>, field = "") {
  const { $ref, properties, additionalProperties, items, anyOf, enum: values, ...rest } = schema;
  const inner = (each, name?: string) => forEditors(each, used, name);
  if ($ref && !(nameOf($ref) in used)) {
    used[nameOf($ref)] = {};
    used[nameOf($ref)] = inner(named[nameOf($ref)]);
  }
  return {
    ...rest,
    ...($ref && { $ref: `#/definitions/${nameOf($ref)}` }),
    ...(rest.type === "number" && hasUnit(field) && { type: ["number", "string"] }),
    ...(anyOf && { anyOf: anyOf.map((each) => inner(each, field)) }),
    // Editors complete the usual spelling, and Rimrock reads any case.
    ...(values && {
      anyOf: [{ enum: values }, { pattern: `^(${values.flatMap(inEachCase).join("|")})$` }],
    }),
    ...(items && { items: inner(items, field) }),
    // YAML reads `replicas: 3` among labels as a number, and Rimrock takes it as a string.
    ...(rest.type === "string" &&
      /^(labels|args|constraints|env|environment)$/.test(field) && {
        type: ["string", "number", "boolean"],
      }),
    ...(properties && {
      properties: Object.fromEntries(
        Object.entries(properties).map(([name, each]) => [name, inner(each, name)]),
      ),
      additionalProperties: false,
    }),
    ...(additionalProperties && { additionalProperties: inner(additionalProperties, field) }),
  };
}

function schemaOf(kind: string) {
  const definitions: Record<string, object> = {};
  const one = forEditors(files[kind], definitions);
  // Marathon's responses have these, and people save those as files.
  const patternProperties = { [`^(${READ_ONLY.join("|")})$`]: {} };
  for (const name of ["ShortService", "PodFile", "GroupFile"])
    if (name in definitions) Object.assign(definitions[name], { patternProperties });
  return {
    $schema: "http://json-schema.org/draft-07/schema#",
    title: `Rimrock ${kind} file`,
    anyOf: [one, ...(kind === "run" ? [] : [{ type: "array", items: one }])],
    definitions,
  };
}

test.for(["service", "job", "run"])("the schema of %s files is current", async (kind) => {
  await expectCurrent(`schemas/${kind}.json`, `${JSON.stringify(schemaOf(kind), null, 1)}\n`);
});

test.for([
  ["ShortService", appSchema, ["storeUrls"]],
  ["ShortJob", jobSchema, []],
])("%s has the fields that the cluster reads, and no other", ([name, { pipe }, unsupported]) => {
  const read = [...Object.keys(pipe.at(-1).entries), "kind", "$schema", "name"];
  // The CLI turns `build` into `image`.
  const all = [...read, "build", "image", "command", "ports", "volumes", "files"];
  expect(new Set([...Object.keys(named[name].properties), ...unsupported])).toEqual(new Set(all));
});

// The compiler's time depends on the machine's load, so it runs outside a test's deadline.
const declared = contractSchemas("worker/frameworks/task/common-fields.ts", "DeclaredFields");
const generated = contractSchemas("worker/protocol/common-fields.ts", "CommonFields");

test("the common fields' type is current: run `npm run generate` after changing their schemas", () => {
  expect(generated.routes).toEqual(declared.routes);
});

test.for(["ShortService", "ShortJob", "ShortRun"])("%s describes every common field", (name) => {
  const listed = rowsOf(named[name]).map(([field]) => field);
  for (const field of Object.keys(commonEntries)) expect(listed).toContain(`\`${field}\``);
});

test("the service schema accepts the long form, and rejects a misspelled field", () => {
  const isValid = new Ajv({ strict: false }).compile(schemaOf("service"));
  for (const sample of SAMPLES)
    expect(isValid(sample), JSON.stringify([sample, isValid.errors])).toBe(true);
  for (const wrong of [{ imag: "a" }, { mem: [] }, { healthChecks: [{ pth: "/" }] }])
    expect(isValid({ name: "a", command: "b", ...wrong })).toBe(false);
});

function typeOf(given): string {
  const { type, anyOf, items, enum: values, const: value } = resolve(given);
  if (values ?? value) return (values ?? [value]).map((each) => `\`${each}\``).join(", ");
  if (anyOf) return [...new Set(anyOf.map(typeOf))].join(" or ");
  if (items) return resolve(items).type === "object" ? "list of objects" : "list";
  return [type].flat().join(" or ");
}

/** The objects that a field may be, or that its list or map may hold, with their path's suffix. */
function objectsIn(given, suffix = ""): { suffix: string; schema }[] {
  const schema = resolve(given);
  if (schema.anyOf) return schema.anyOf.flatMap((each) => objectsIn(each, suffix));
  if (schema.items) return objectsIn(schema.items, `${suffix}[]`);
  if (schema.additionalProperties) return objectsIn(schema.additionalProperties, `${suffix}.*`);
  return schema.properties ? [{ suffix, schema }] : [];
}

function rowsOf(schema, prefix = ""): string[][] {
  return Object.entries(schema.properties).flatMap(([name, field]) => {
    const { description } = resolve(field);
    if (description === undefined) return [];
    // A group's tasks have the fields that the table has already listed.
    const parts = name === "tasks" || description.startsWith("Deprecated") ? [] : objectsIn(field);
    const inner = parts.flatMap((each) => rowsOf(each.schema, `${prefix}${name}${each.suffix}.`));
    return [[`\`${prefix}${name}\``, typeOf(field), description], ...inner];
  });
}

test("the page of fields is current", async () => {
  const [service, job, run] = ["ShortService", "ShortJob", "ShortRun"].map((name) =>
    rowsOf(named[name]),
  );
  const has = (rows: string[][]) => (row: string[]) => rows.some((each) => `${each}` === `${row}`);
  const without = (rows: string[][], others: string[][]) => rows.filter((row) => !has(others)(row));
  const both = service.filter(has(job));
  const all = both.filter(has(run));
  const rank = ([, , meaning]: string[]) => Number(meaning.startsWith("Deprecated"));
  const section = (title: string, rows: string[][]) => {
    const sorted = rows.toSorted((a, b) => rank(a) - rank(b));
    return `## ${title}\n\n${table(["field", "type", "meaning"], sorted)}`;
  };
  await expectCurrent(
    "reference/file-fields.md",
    [
      "# Fields of service, job and run files",
      `[Service, job and run files](service-files.md) explains these files, and covers pods and groups.
Sizes are in MiB, or have a unit (\`256M\`). Times are in seconds, or have a unit (\`5m\`).
\`[]\` marks the items of a list, and \`*\` the values of a map.`,
      `Editors can complete and check the files with the JSON Schemas for [services](../schemas/service.json),
[jobs](../schemas/job.json) and [runs](../schemas/run.json). \`rimrock init\` sets that up.`,
      section("All files", all),
      section("Services", without(service, both)),
      section("Jobs", without(job, both)),
      section("Services and jobs", without(both, all)),
      section("Runs", without(run, all)),
    ].join("\n\n"),
  );
});
