/**
 * What clients of Marathon expect of the edge: errors as JSON, and calls from pages of other sites.
 * Such a page must send a token itself: no answer allows cookies, or shows it an open cluster.
 */

import { type Answer, answerOf, PLAIN_TEXT } from "../../api/answer.ts";
import { answerType } from "../../api/request.ts";
import { type Route, readOnly } from "../context.ts";

const ANY_ORIGIN = {
  "Access-Control-Allow-Origin": "*",
  "Access-Control-Expose-Headers": "Location, Marathon-Deployment-Id, Retry-After",
};

const PREFLIGHT: Answer = {
  status: 204,
  body: "",
  headers: {
    ...ANY_ORIGIN,
    "Access-Control-Allow-Methods": "GET, HEAD, POST, PUT, PATCH, DELETE",
    "Access-Control-Allow-Headers": "Authorization, *",
    "Access-Control-Max-Age": "7200",
  },
};

export function foreignApi(route: Route): Route {
  return async (context) => {
    if (context.req.method === "OPTIONS") return PREFLIGHT;
    const answer = await route(context);
    if (!(answer instanceof Response)) {
      const headers = { ...answer.headers, ...ANY_ORIGIN, "Content-Type": "application/json" };
      return { status: answer.status, headers, body: JSON.stringify({ message: answer.body }) };
    }
    if (context.var.principal.proof === undefined) return answer;
    const response = new Response(answer.body, answer);
    for (const [name, value] of Object.entries(ANY_ORIGIN)) response.headers.set(name, value);
    return response;
  };
}

export const pingRoute: Route = readOnly("GET", ({ req }) => {
  const type = answerType(req.header("Accept"), ["text/plain", "application/json"]);
  if (!type.ok) return { status: 204, headers: {}, body: "" };
  return type.value === "text/plain"
    ? answerOf(PLAIN_TEXT, "pong")
    : answerOf(type.value, '"pong"');
});
