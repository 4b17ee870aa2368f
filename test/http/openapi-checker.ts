/** Checks requests and responses against the OpenAPI document, with the validator Ajv. */
import { Ajv2020 } from "ajv/dist/2020.js";
import { createParser } from "eventsource-parser";
import document from "../../worker/protocol/http/openapi.json" with { type: "json" };

/** As the contract names them. */
export const operations = new Map(
  Object.entries(document.paths).flatMap(([template, methods]) =>
    Object.entries(methods).map(([method, operation]) => [
      `${method.toUpperCase()} ${template.replace(/\{(\w+)\}/g, ":$1")}`,
      operation,
    ]),
  ),
);
export const documentedRoutes = [...operations.keys()];

/** The document leaves objects open for later releases. This release must send no other field. */
function closed(schema) {
  if (Array.isArray(schema)) return schema.map(closed);
  if (typeof schema !== "object" || schema === null) return schema;
  const copy = Object.fromEntries(Object.entries(schema).map(([key, part]) => [key, closed(part)]));
  if (typeof copy.$ref === "string") copy.$ref = `api${copy.$ref}`;
  return copy.type === "object" && copy.properties
    ? { additionalProperties: false, ...copy }
    : copy;
}

function validator(options = {}) {
  const ajv = new Ajv2020({ strict: false, ...options });
  ajv.addSchema(closed({ components: document.components }), "api");
  const compiled = new Map();
  return (schema, value): string[] => {
    if (!compiled.has(schema)) compiled.set(schema, ajv.compile(closed(schema)));
    const validate = compiled.get(schema);
    return validate(value)
      ? []
      : validate.errors.map(
          ({ instancePath, message, params }) =>
            `${instancePath} ${message} ${JSON.stringify(params)}`,
        );
  };
}
export const problemsOfJson = validator();
const problemsOfText = validator({ coerceTypes: true });

export class OpenApiChecker {
  readonly problems: string[] = [];
  /** The routes that have succeeded; a stream counts once it has sent data. */
  readonly seen = new Set<string>();

  /** Returns a `fetch` that checks all that passes through it. */
  around(send: (request: Request) => Response | Promise<Response>) {
    return async (request: Request): Promise<Response> => {
      const url = new URL(request.url);
      const name = `${request.method} ${url.pathname.replace(/^\/c\/[^/]+/, "")}`;
      const route = operations.has(name)
        ? name
        : documentedRoutes.find((each) =>
            new RegExp(`^${each.replace(/:\w+/g, "[^/]+")}$`).test(name),
          );
      if (route === undefined) return send(request);
      const body = await request.clone().text();
      const response = await send(request);
      if (response.status < 400) this.#checkRequest(route, url.searchParams, body);
      return this.#checked(route, response);
    };
  }

  #report(route: string, part: string, problems: readonly string[]): void {
    if (problems.length > 0) this.problems.push(`${route}, ${part}: ${problems.join("; ")}`);
  }

  #checkRequest(route: string, query: URLSearchParams, body: string): void {
    const { parameters, requestBody } = operations.get(route);
    const inQuery = parameters.filter((parameter) => parameter.in === "query");
    for (const { name, required, schema } of inQuery) {
      const value = schema.type === "array" ? query.getAll(name) : query.get(name);
      if (query.has(name)) this.#report(route, name, problemsOfText(schema, value));
      else if (required) this.#report(route, name, ["is missing"]);
    }
    // The issuer decides what a browser brings to the callback.
    const unknown = [...query.keys()].filter((key) => !inQuery.some(({ name }) => name === key));
    if (route !== "GET /session/callback") this.#report(route, "unknown parameters", unknown);
    const schema = requestBody?.content["application/json"]?.schema;
    if (schema) this.#report(route, "body", problemsOfJson(schema, JSON.parse(body)));
  }

  #checked(route: string, response: Response): Response {
    const { status, headers } = response;
    const described =
      status >= 400 ? document.components.responses.Error : operations.get(route).responses[status];
    const type = headers.get("Content-Type")?.split(";")[0];
    const content = type && described?.content?.[type];
    const mayBeEmpty = described && (!described.content || described["x-may-be-empty"]);
    if (type ? !content : !mayBeEmpty) this.#report(route, "response", [`${status} ${type}`]);
    const check = (schema, json: string) =>
      this.#report(route, "response", problemsOfJson(schema, JSON.parse(json)));
    const dataSchema = content?.["x-data-schema"];
    if (status < 400 && !dataSchema) this.seen.add(route);
    const events = createParser({
      onEvent: ({ event, data }) => {
        if (event !== undefined) return;
        check(dataSchema, data);
        this.seen.add(route);
      },
    });
    const decoder = new TextDecoder();
    let text = "";
    const watch = new TransformStream({
      transform(bytes, controller) {
        const piece = decoder.decode(bytes, { stream: true });
        if (dataSchema) events.feed(piece);
        else text += piece;
        controller.enqueue(bytes);
      },
      flush: () => void (type === "application/json" && content && check(content.schema, text)),
    });
    return new Response(response.body?.pipeThrough(watch), response);
  }
}
