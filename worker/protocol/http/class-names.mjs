// Client generators make a class of every object and enum, and name an inline one after its parent
// and its property. openapi-python-client drops a model whose name is taken.

const pascal = (text) => text.replace(/(?:^|[^a-z\d]+)([a-z\d])/gi, (_, it) => it.toUpperCase());
const isObject = ({ type }) => type === "object";

/** Yields each inline object or enum below `schema`, with the name that its class gets. */
function* inlineClasses(schema, parent) {
  const more = schema.additionalProperties && { additional_property: schema.additionalProperties };
  for (const [key, property] of Object.entries({ ...schema.properties, ...more }))
    yield* classesAt(property, parent, key);
  if (!isObject(schema) && !schema.enum) yield* classesAt(schema, "", parent);
}

function* classesAt(schema, parent, key) {
  if (schema.items) yield* classesAt(schema.items, parent, `${key}_item`);
  for (const [index, member] of (schema.anyOf ?? []).entries())
    yield* classesAt(member, parent, `${key}_type_${index}`);
  if (!isObject(schema) && !schema.enum) return;
  const name = parent + pascal(key);
  yield { schema, name };
  yield* inlineClasses(schema, name);
}

/** Names some inline schemas. Neither what a schema accepts nor an existing name changes. */
export function withDistinctClasses(given) {
  const schemas = structuredClone(given);
  const hoist = (schema, name) => {
    if (name in schemas) throw new Error(`two schemas are called ${name}`);
    schemas[name] = { ...schema };
    for (const key of Object.keys(schema)) if (key !== "description") delete schema[key];
    schema.$ref = `#/components/schemas/${name}`;
  };
  for (const [name, { anyOf = [] }] of Object.entries(schemas)) {
    // The generator reads the inline members of a named union twice, and so meets their own inline
    // objects twice.
    const nests = (member) => [...inlineClasses(member, "")].some((it) => isObject(it.schema));
    if (!anyOf.some((member) => isObject(member) && nests(member))) continue;
    for (const [index, member] of anyOf.entries()) {
      const { const: only, enum: [first = only] = [] } = member.properties?.type ?? {};
      if (isObject(member)) hoist(member, name + pascal(first?.split(".")[0] ?? `form_${index}`));
    }
  }
  const taken = new Map(Object.entries(schemas));
  for (const [parent, named] of Object.entries(schemas)) {
    for (const { schema, name } of inlineClasses(named, parent)) {
      if (!taken.has(name)) taken.set(name, schema);
      // Equal enums may share a class.
      else if (!schema.enum || String(schema.enum) !== String(taken.get(name).enum))
        hoist(schema, `${name}Field`);
    }
  }
  return schemas;
}
