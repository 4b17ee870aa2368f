import { test } from "vitest";
import document from "../../worker/protocol/http/openapi.json";
import { expectCurrent, table } from "./generated.ts";

const { schemas } = document.components;
const nameOf = (ref: string) => ref.replace(/.*\//, "");

function typeOf(schema): string {
  if (schema.$ref) return nameOf(schema.$ref);
  if (schema.anyOf) return [...new Set(schema.anyOf.map(typeOf))].join(" or ");
  if (schema.enum) return schema.enum.map((each) => `\`${each}\``).join(", ");
  return schema.items ? `list of ${typeOf(schema.items)}` : [schema.type].flat().join(" or ");
}

function contentOf(content = {}): string {
  const [[type, { schema }] = ["", {}]] = Object.entries(content);
  if (type !== "application/json") return type ? `\`${type}\`` : "no body";
  const { properties } = schema.$ref ? schemas[nameOf(schema.$ref)] : schema;
  const fields = Object.keys(properties ?? {}).map((name) => `\`${name}\``);
  return `${typeOf(schema)}${fields.length > 0 ? ` (${fields.join(", ")})` : ""}`;
}

function sectionOf(route: string, { summary, parameters, requestBody, responses }): string {
  const [[status, { content }]] = Object.entries(responses);
  const rows = parameters.map(({ name, schema, required, description = "" }) => [
    `\`${name}\`${required ? " (required)" : ""}`,
    typeOf(schema.$ref ? schemas[nameOf(schema.$ref)] : schema),
    description,
  ]);
  return [
    `### ${route}`,
    summary.replace(/\.?$/, "."),
    ...(rows.length > 0 ? [table(["parameter", "type", "meaning"], rows)] : []),
    ...(requestBody ? [`Body: ${contentOf(requestBody.content)}`] : []),
    `Response ${status}: ${contentOf(content)}`,
  ].join("\n\n");
}

test("the HTTP reference has every route of the OpenAPI document", async () => {
  const sections: Record<string, string[]> = {};
  for (const [path, methods] of Object.entries(document.paths)) {
    for (const [method, operation] of Object.entries(methods)) {
      sections[operation.tags[0]] ??= [];
      sections[operation.tags[0]].push(sectionOf(`${method.toUpperCase()} ${path}`, operation));
    }
  }
  const tags = Object.keys(sections).sort();
  await expectCurrent(
    "reference/http-routes.md",
    [
      "# HTTP routes",
      `These are the routes of Rimrock's own API. [HTTP API](http-api.md) explains authentication, paging and errors.
The named types are defined in the OpenAPI document, which every cluster serves at \`/openapi.json\`.`,
      tags.map((tag) => `[${tag}](#${tag})`).join(", "),
      ...tags.flatMap((tag) => [`## ${tag}`, ...sections[tag]]),
    ].join("\n\n"),
  );
});
