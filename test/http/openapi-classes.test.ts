/** The rules by which openapi-python-client names classes. It drops a model whose name is taken. */
import { expect, test } from "vitest";
import document from "../../worker/protocol/http/openapi.json";

const { schemas } = document.components;
const pascal = (text: string): string =>
  text.replace(/(?:^|[\W_]+)(\w)/g, (_, first) => first.toUpperCase());

/** Each class as its name and, for an enum, its values. */
function classesOf(schema, parent: string, key: string): { name: string; values?: string }[] {
  const name = parent + pascal(schema.title ?? key);
  const { properties = {}, additionalProperties: more, items, anyOf = [] } = schema;
  return [
    ...(schema.type === "object" || schema.enum ? [{ name, values: schema.enum?.join() }] : []),
    ...Object.entries(properties).flatMap(([field, it]) => classesOf(it, name, field)),
    ...(more ? classesOf(more, name, "additional_property") : []),
    ...(items ? classesOf(items, parent, `${key}_item`) : []),
    ...anyOf.flatMap((it, index: number) => classesOf(it, parent, `${key}_type_${index}`)),
  ];
}

const operations = Object.values(document.paths).flatMap(Object.values);

test("no two classes have the same name, unless they are equal enums", () => {
  const inOperations = operations.flatMap(({ operationId: id, requestBody, responses }) =>
    Object.entries({ body: requestBody, ...responses }).flatMap(([part, described]) => {
      const { schema = {} } = described?.content?.["application/json"] ?? {};
      return classesOf(schema, pascal(id), part);
    }),
  );
  const named = Object.entries(schemas).flatMap(([name, it]) => classesOf(it, "", name));
  const all = [...named, ...inOperations];
  const first = new Map(all.toReversed().map((it) => [it.name, it]));
  const clashing = all.filter(
    (it) => it !== first.get(it.name) && (!it.values || it.values !== first.get(it.name)?.values),
  );
  expect(clashing.map(({ name }) => name)).toEqual([]);
});

test("no inline member of a named union has inline objects, which would be generated twice", () => {
  const nesting = Object.entries(schemas).filter(([, { anyOf = [] }]) =>
    anyOf.some(
      (it) => it.type === "object" && classesOf(it, "", "").filter((c) => !c.values).length > 1,
    ),
  );
  expect(nesting.map(([name]) => name)).toEqual([]);
});

test("every response has a content type that a generator knows", () => {
  const known = /^text\/|^application\/(?:json|octet-stream)$/;
  const unknown = operations.filter(({ responses }) =>
    Object.values(responses).some(
      ({ content }) => content && !Object.keys(content).some((type) => known.test(type)),
    ),
  );
  expect(unknown.map(({ operationId }) => operationId)).toEqual([]);
});
