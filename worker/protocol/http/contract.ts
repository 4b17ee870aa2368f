/**
 * The contract of Rimrock's own HTTP API, which the server, the SDK, the CLI and the UI share.
 * Run `npm run generate` after a change: it derives `openapi.json` and `messages.ts`.
 *
 * A route is named "METHOD /path", where `:name` is a path parameter. Its entry may have:
 * - `query`: the query parameters. A list repeats the parameter's name.
 * - `body` and `response`: JSON. An optional one may be empty; an `undefined` one always is.
 * - `events` or `file` in place of `response`: the data of server-sent events, or a content type.
 * - `upload` in place of `body`: the content type of a body that is not JSON.
 * - `status`: the status of a success, if it is not 200.
 */

import type { RolesDocument } from "../records/roles.ts";
import type * as master from "../v1/master.ts";
import type * as mesos from "../v1/mesos.ts";
import type { AccessRoutes } from "./access.ts";
import type { ClusterRoutes } from "./cluster.ts";
import type { RecordRoutes } from "./records.ts";
import type { JobRoutes, RunRoutes, ServiceRoutes } from "./workloads.ts";

export interface OwnRoutes
  extends ServiceRoutes,
    JobRoutes,
    RunRoutes,
    RecordRoutes,
    ClusterRoutes,
    AccessRoutes {}

/** The routes of Mesos that our clients use. Mesos defines them, so `openapi.json` omits them. */
export interface MesosRoutes {
  "POST /api/v1": { body: master.Call; response?: master.Response };
  "GET /version": {
    response: {
      readonly version: string;
      readonly rimrock_version?: string;
      readonly git_sha?: string;
    };
  };
  "GET /roles": { response: RolesDocument };
  "GET /tasks": {
    query: { readonly framework_id?: string; readonly task_id?: string; readonly limit?: number };
    response: { readonly tasks: readonly object[] };
  };
  "GET /metrics/snapshot": {
    query: { readonly prefix?: string };
    response: Readonly<Record<string, number>>;
  };
  "PUT /weights": { body: readonly mesos.WeightInfo[] };
}

export interface Routes extends OwnRoutes, MesosRoutes {}
export type RouteName = keyof Routes;

type PartOf<R extends RouteName, Part extends string, Absent> = R extends unknown
  ? Part extends keyof Routes[R]
    ? Routes[R][Part]
    : Absent
  : never;

export type QueryOf<R extends RouteName> = PartOf<R, "query", Record<never, never>>;
export type BodyOf<R extends RouteName> = R extends UploadRoute
  ? Uint8Array<ArrayBuffer>
  : PartOf<R, "body", undefined>;
export type ResponseOf<R extends RouteName> = PartOf<R, "response", undefined>;

type UploadRoute = {
  [R in RouteName]: Routes[R] extends { upload: string } ? R : never;
}[RouteName];

/** The routes whose body or response is not one JSON value. */
export type RawRoute =
  | UploadRoute
  | {
      [R in RouteName]: Routes[R] extends { events: unknown } | { file: string } | { status: 303 }
        ? R
        : never;
    }[RouteName];
export type JsonRoute = Exclude<RouteName, RawRoute>;

export type PathParameter<R extends string> = R extends `${string}:${infer Rest}`
  ? Rest extends `${infer Name}/${infer More}`
    ? Name | PathParameter<More>
    : Rest
  : never;

/** The parameters of path and query together. No route has one name in both. */
export type ParametersOf<R extends RouteName> = QueryOf<R> & {
  readonly [N in PathParameter<R>]: string;
};

/** What follows the route's name in a call. `Options` are the client's own, such as `signal`. */
export type ArgumentsOf<R extends RouteName, Options, Body = BodyOf<R>> = undefined extends Body
  ? Record<never, never> extends ParametersOf<R>
    ? [parameters?: ParametersOf<R> & Options, body?: Body]
    : [parameters: ParametersOf<R> & Options, body?: Body]
  : [parameters: ParametersOf<R> & Options, body: Body];

export function splitRoute(route: string): { readonly method: string; readonly path: string } {
  const [method = "", path = ""] = route.split(" ");
  return { method, path };
}
