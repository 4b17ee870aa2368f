/** The types and helpers that hold the edge's handlers to the contract. */

import { type Answer, DONE, type ErrorAnswer, messageAnswer } from "../api/answer.ts";
import {
  type Parameter,
  type ParameterValues,
  readParameters,
  type TableOf,
} from "../api/parameters.ts";
import { type Checked, decodePath } from "../api/request.ts";
import type { Routed } from "../api/router.ts";
import type { MessageName, Messages } from "../protocol/descriptors.ts";
import type {
  OwnRoutes,
  PathParameter,
  RawRoute,
  ResponseOf,
  RouteName,
} from "../protocol/http/contract.ts";
import { routeMessages } from "../protocol/http/messages.ts";
import type { JobRoutes, RunRoutes, ServiceRoutes } from "../protocol/http/workloads.ts";
import { type EdgeAnswer, type EdgeContext, readJson } from "./context.ts";

/** The built-in frameworks serve the other routes. */
export type EdgeRoute = Exclude<keyof OwnRoutes, keyof (ServiceRoutes & JobRoutes & RunRoutes)>;
export type ContextOf<R extends EdgeRoute> = Routed<EdgeContext, R>;

declare const bodyType: unique symbol;
/** A success whose body is the JSON of a `T`. The member exists only for the compiler. */
export interface Success<T> extends Answer {
  readonly [bodyType]: T;
}
export type Outcome<T> = Success<T> | ErrorAnswer;

/** An agent writes its own response, which the edge passes on unread. */
type Unread =
  | RawRoute
  | "GET /volumes/usage"
  | "POST /volumes/link"
  | `${string} /agent/:agent/${"upgrade" | "port-forward"}`;
export type Reply<R extends EdgeRoute> = R extends Unread ? EdgeAnswer : Outcome<ResponseOf<R>>;
export type Handler<R extends EdgeRoute> = (context: ContextOf<R>) => Reply<R> | Promise<Reply<R>>;
export type Handlers = { readonly [R in EdgeRoute]: Handler<R> };

/** For a body that is already encoded. The caller vouches for its type. */
export function encodedAs<T>(answer: Answer): Success<T> {
  return answer as Success<T>;
}

export const EMPTY = encodedAs<undefined>(DONE);
export const NO_STORE = { "Cache-Control": "no-store" } as const;

const codecs: {
  readonly [R in RouteName]?: { readonly body?: MessageName; readonly response?: MessageName };
} = routeMessages;

export function reply<R extends EdgeRoute>(
  { route }: ContextOf<R>,
  value: NoInfer<ResponseOf<R>>,
  headers: Answer["headers"] = {},
): Success<ResponseOf<R>> {
  const name = codecs[route]?.response;
  // The contract pairs the route's response with this message.
  const body = name
    ? messageAnswer(name, value as Messages[MessageName]).body
    : JSON.stringify(value);
  return encodedAs({
    status: 200,
    headers: { "Content-Type": "application/json", ...headers },
    body,
  });
}

type MessageRoutes = typeof routeMessages;
type BodyRoute = {
  [R in keyof MessageRoutes]: MessageRoutes[R] extends { body: string } ? R : never;
}[keyof MessageRoutes];
type Body<R extends BodyRoute> = Messages[MessageRoutes[R]["body"]];

export function readBody<R extends BodyRoute>(context: ContextOf<R>): Promise<Checked<Body<R>>> {
  return readJson<MessageRoutes[R]["body"]>(context, routeMessages[context.route].body);
}

/** A handler that runs once the body is decoded. */
export function withBody<R extends BodyRoute>(
  handle: (context: ContextOf<R>, body: Body<R>) => Promise<Reply<R>>,
): (context: ContextOf<R>) => Promise<Reply<R> | ErrorAnswer> {
  return async (context) => {
    const body = await readBody(context);
    return body.ok ? handle(context, body.value) : body.error;
  };
}

export function readQuery<R extends EdgeRoute, Table extends Record<string, Parameter<unknown>>>(
  context: ContextOf<R>,
  table: TableOf<R, Table>,
): Checked<ParameterValues<Table>> {
  return readParameters<Table>(context, table, context.var.nowMs);
}

/** The path's last parameter. It may be empty or contain slashes: see `addEndpoint`. */
export function readName<R extends EdgeRoute>(
  context: ContextOf<R>,
  name: PathParameter<R>,
): string {
  return context.req.param(name) ?? suffixOf(context);
}

/** What follows the first segment of the path. */
export function suffixOf({ req }: EdgeContext): string {
  const encoded = req.path.split("/").slice(2).join("/");
  return decodePath(encoded) ?? encoded;
}
