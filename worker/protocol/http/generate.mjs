// Derives openapi.json and messages.ts from the contract. `npm run generate` runs this file; an
// argument names another folder for the output.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { withDistinctClasses } from "./class-names.mjs";
import { contractSchemas } from "./schemas.mjs";

const here = fileURLToPath(new URL(".", import.meta.url));
const { version, license } = JSON.parse(readFileSync(join(here, "../../../package.json"), "utf8"));
const { routes, schemas, resolve } = contractSchemas(join(here, "contract.ts"));

const json = (schema) => ({ "application/json": { schema } });
const text = { schema: { type: "string" } };

function parametersOf(path, query = {}) {
  const { properties = {}, required = [] } = resolve(query);
  const inPath = [...path.matchAll(/:(\w+)/g)].map(([, name]) => ({
    name,
    in: "path",
    required: true,
    ...text,
  }));
  const inQuery = Object.entries(properties).map(([name, { description, ...schema }]) => ({
    name,
    in: "query",
    description,
    required: required.includes(name) || undefined,
    schema,
  }));
  return [...inPath, ...inQuery];
}

function successOf({ response, events, file, status }, required) {
  if (response && !required.includes("response"))
    return {
      description: "Success; the body may be empty.",
      "x-may-be-empty": true,
      content: json(response),
    };
  if (response) return { description: "Success.", content: json(response) };
  if (file) {
    // Client generators drop a response unless they know one of its types.
    const bytes = { "application/octet-stream": { schema: { type: "string", format: "binary" } } };
    const content = { [file.const]: text, ...(!file.const.startsWith("text/") && bytes) };
    return { description: "The file.", content };
  }
  if (events) {
    // OpenAPI 3.1 cannot describe the items of a stream; 3.2 calls this `itemSchema`.
    const content = { "text/event-stream": { ...text, "x-data-schema": events } };
    return { description: "Server-sent events. Events without a name carry JSON data.", content };
  }
  return { description: status?.const === 303 ? "A redirect." : "Success, without a body." };
}

function operationOf(method, path, { description, properties: parts = {}, required = [] }) {
  const words = path.replaceAll(":", "by-").match(/[a-z]+/g);
  return {
    operationId: method + words.map((word) => word[0].toUpperCase() + word.slice(1)).join(""),
    summary: description,
    tags: [words[0]],
    parameters: parametersOf(path, parts.query),
    requestBody: parts.upload
      ? { required: true, content: { [parts.upload.const]: text } }
      : parts.body && { required: required.includes("body"), content: json(parts.body) },
    responses: {
      [parts.status?.const ?? 200]: successOf(parts, required),
      default: { $ref: "#/components/responses/Error" },
    },
  };
}

function openApi() {
  const paths = {};
  for (const [route, entry] of Object.entries(routes)) {
    const [method, path] = route.toLowerCase().split(" ");
    const template = path.replace(/:(\w+)/g, "{$1}");
    paths[template] = { ...paths[template], [method]: operationOf(method, path, entry) };
  }
  const description =
    "Rimrock's own routes. The APIs of Mesos, Marathon and Chronos are served beside them.";
  const error = { description: "An error, with its message.", content: { "text/plain": text } };
  const document = {
    openapi: "3.1.0",
    info: {
      title: "Rimrock",
      version,
      description,
      license: { name: license, identifier: license },
    },
    // The empty alternative is for clusters with authentication disabled.
    security: [{ token: [] }, { password: [] }, {}],
    paths,
    components: {
      securitySchemes: {
        token: { type: "http", scheme: "bearer" },
        password: { type: "http", scheme: "basic" },
      },
      responses: { Error: error },
      schemas: withDistinctClasses(schemas),
    },
  };
  return `${indented(document, 3)}\n`;
}

/** One line for each operation and each schema, so that a diff shows what has changed. */
function indented(value, levels, indent = "") {
  if (levels === 0 || typeof value !== "object" || Array.isArray(value))
    return JSON.stringify(value);
  const members = Object.entries(value).map(
    ([key, member]) => `${indent} "${key}": ${indented(member, levels - 1, `${indent} `)}`,
  );
  return `{\n${members.join(",\n")}\n${indent}}`;
}

/** The comment on a type of the wire tables is its message's full name. */
function messageOf(schema) {
  return schema?.$ref && /^`([\w.]+)`$/.exec(resolve(schema).description ?? "")?.[1];
}

function messages() {
  const rows = Object.entries(routes).flatMap(([route, { properties = {}, required = [] }]) => {
    const [body, response] = [messageOf(properties.body), messageOf(properties.response)];
    const isOptional = (response && !required.includes("response")) || undefined;
    const row = JSON.stringify({ body, response, isOptional });
    return row === "{}" ? [] : `  "${route}": ${row},\n`;
  });
  return `// Generated by worker/protocol/http/generate.mjs from the contract; do not edit.

/** The bodies and responses that are messages of the wire tables, and so need their codec. */
// biome-ignore format: one route a line
export const routeMessages = {
${rows.join("")}} as const;
`;
}

const folder = process.argv[2] ?? here;
writeFileSync(join(folder, "openapi.json"), openApi());
writeFileSync(join(folder, "messages.ts"), messages());
