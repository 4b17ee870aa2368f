// Reads the contract's types as JSON Schema, in the dialect of OpenAPI 3.1 (draft 2020-12).
// typescript-json-schema asks the compiler about each type, so it follows mapped types.
import { buildGenerator, getProgramFromFiles } from "typescript-json-schema";

export const COMPILER = {
  strict: true,
  noEmit: true,
  target: "es2023",
  module: "esnext",
  moduleResolution: "bundler",
  allowImportingTsExtensions: true,
  types: [],
};
const COMPONENTS = "#/components/schemas/";

/** Returns the schema of each member of the interface, and the named schemas that they refer to. */
export function contractSchemas(contractFile, name = "OwnRoutes") {
  const program = getProgramFromFiles([contractFile], COMPILER);
  const generator = buildGenerator(program, { required: true });
  if (generator === null) throw new Error("the contract does not compile");
  describeRecords(generator);
  describeBytes(generator);
  const { properties, definitions } = generator.getSchemaForSymbol(name);
  const schemas = {};

  function convert(schema) {
    if (Array.isArray(schema)) return schema.map(convert);
    if (typeof schema !== "object" || schema === null) return schema;
    const { $ref, allOf, properties, additionalProperties, ...rest } = schema;
    if ($ref !== undefined) return referred($ref, rest);
    if (allOf !== undefined) return convert({ ...rest, ...merged(allOf) });
    if (Array.isArray(rest.items)) throw new Error("the contract has a tuple; use a list");
    return {
      ...mapValues(rest, convert),
      ...(rest.type === "object" && properties && { properties: mapValues(properties, convert) }),
      // Objects stay open: a later release may add fields.
      ...(additionalProperties && { additionalProperties: convert(additionalProperties) }),
    };
  }

  /** An intersection becomes one object, whose properties can be listed as query parameters. */
  function merged(members) {
    const objects = members.map((member) =>
      member.$ref ? definitions[nameIn(member.$ref)] : member,
    );
    if (objects.some(({ type }) => type !== "object"))
      throw new Error(`the contract intersects more than objects: ${JSON.stringify(members)}`);
    return {
      type: "object",
      required: [...new Set(objects.flatMap(({ required = [] }) => required))],
      properties: Object.assign({}, ...objects.map(({ properties }) => properties)),
    };
  }

  /** Generic and anonymous types have no usable name, so their schemas are inlined. */
  function referred(ref, { description }) {
    const name = nameIn(ref);
    if (!/^\w+$/.test(name) || name.startsWith("TypeOf"))
      return convert({ ...definitions[name], ...(description && { description }) });
    if (!Object.hasOwn(schemas, name)) {
      // A recursive type must find its own name.
      schemas[name] = {};
      schemas[name] = convert(definitions[name]);
    }
    const isOwn = description !== definitions[name].description;
    return { $ref: COMPONENTS + name, ...(isOwn && { description }) };
  }

  const routes = mapValues(properties, convert);
  const resolve = (schema) =>
    schema.$ref ? schemas[schema.$ref.slice(COMPONENTS.length)] : schema;
  return { routes, schemas, resolve };
}

/** The library reads only index signatures that are written out, and so misses `Record`'s. */
function describeRecords(generator) {
  const describe = generator.getClassDefinition.bind(generator);
  generator.getClassDefinition = (type, definition) => {
    describe(type, definition);
    const values = type.getStringIndexType();
    // An empty message is a record of `never`.
    if (values && values.intrinsicName !== "never")
      definition.additionalProperties = generator.getTypeDefinition(values);
    return definition;
  };
}

/** The codec of the wire tables writes bytes as base64. */
function describeBytes(generator) {
  const describe = generator.getTypeDefinition.bind(generator);
  generator.getTypeDefinition = (type, ...rest) =>
    type.symbol?.name === "Uint8Array"
      ? { type: "string", contentEncoding: "base64" }
      : describe(type, ...rest);
}

function nameIn(ref) {
  return decodeURIComponent(ref.replace("#/definitions/", ""));
}

function mapValues(object, change) {
  return Object.fromEntries(Object.entries(object).map(([key, value]) => [key, change(value)]));
}
