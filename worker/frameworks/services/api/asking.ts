/** What the routes of services need: the service that they name, and the core's refusals. */

import type { Context } from "hono";
import type { Parameter } from "../../../api/parameters.ts";
import type { Routed } from "../../../api/router.ts";
import type { ServiceRoutes } from "../../../protocol/http/workloads.ts";
import { cutText } from "../../../std/cut-text.ts";
import { nearest } from "../../../std/nearest.ts";
import type { Result } from "../../../std/result.ts";
import type { Visit } from "../../built-in.ts";
import { refuse, required } from "../../route.ts";
import { type CommandError, ERROR_STATUS, errorText } from "../core/errors.ts";
import type { ServiceRow } from "../core/rows.ts";
import { findService, listServices } from "../core/selectors.ts";
import type { ServicesKinds } from "../core/state.ts";
import { absoluteId, isBelow } from "../model/ids.ts";

export type ServicesVisit = Visit<ServicesKinds>;
export type Asking<R extends keyof ServiceRoutes> = Routed<Context<{ Bindings: ServicesVisit }>, R>;

export function accepted<T>(result: Result<T, CommandError>): T {
  return result.ok
    ? result.value
    : refuse(ERROR_STATUS[result.error.code], errorText(result.error), result.error.code);
}

/** For a parameter that may be repeated, and whose values may contain commas. */
export const texts: Parameter<readonly string[]> = { wanted: "texts", parse: (given) => given };

export function idOf(parameter: string | undefined): string {
  return absoluteId(required(parameter, "id"));
}

export function serviceNamed(visit: ServicesVisit, parameter: string | undefined): ServiceRow {
  const id = idOf(parameter);
  return findService(visit.state(), visit.caller, id) ?? refuseUnknown(visit, id);
}

export function refuseUnknown(visit: ServicesVisit, id: string): never {
  const ids = listServices(visit.state(), visit.caller).map((service) => service.id);
  const shown = cutText(id, 200);
  const meant =
    ids.find((it) => it.endsWith(id) || isBelow(it, id)) ?? nearest(shown, ids.slice(0, 1_000));
  return refuse(404, `There is no service '${shown}'.${meant ? ` Did you mean '${meant}'?` : ""}`);
}
