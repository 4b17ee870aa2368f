/** One request as a handler sees it, and the guards that handlers share. */

import type { GenericSchema } from "valibot";
import type { Identity } from "../../../api/identity.ts";
import { decoded, decodeText } from "../../../api/request.ts";
import { REQUEST_JSON } from "../../../protocol/limits.ts";
import { isObject } from "../../../protocol/wire/descriptor.ts";
import { scanJson } from "../../../protocol/wire/json-text.ts";
import type { Visit } from "../../built-in.ts";
import { excessiveWork } from "../../task/request-work.ts";
import { parse } from "../../task/schema.ts";
import type { Definition, ServiceRow } from "../core/rows.ts";
import { findService, listServices, shownDefinition } from "../core/selectors.ts";
import type { ServicesKinds, State } from "../core/state.ts";
import { absoluteId } from "../model/ids.ts";
import { failure, json, notFound, refusal } from "./answers.ts";
import { type Kind, kindOf } from "./shapes/definition.ts";
import { type ServiceSnapshot, snapshotOf } from "./shapes/snapshot.ts";

export interface Exchange {
  readonly visit: Visit<ServicesKinds>;
  readonly caller: Identity;
  /** Valid until the handler's first `await`. */
  readonly state: State;
  /** Decoded, and without `/marathon`. */
  readonly path: string;
  /** The app, pod or group in the path; the root if there is none. */
  readonly id: string;
  /** The version, task or deployment in the path. */
  readonly part: string;
  readonly query: URLSearchParams;
  readonly accept: string;
  readonly body: Uint8Array;
  /** Filled while the body is read: see `Reading`. */
  readonly dropped: Map<string, readonly string[]>;
}

export type Answered = Response | Promise<Response>;
export type Handler = (exchange: Exchange) => Answered;

/**
 * Handlers by path and method; an earlier path wins. In a path, `{id}` stands for one segment or
 * more, `{group}` for any number, and `{part}` for one.
 */
export type Routes = Readonly<Record<string, Readonly<Record<string, Handler>>>>;

/** Marathon reads `True` as true, and `1` as false. Undefined if the parameter is missing. */
export function flag({ query }: Exchange, name: string): boolean | undefined {
  const value = query.get(name);
  return value === null ? undefined : value.toLowerCase() === "true";
}

/** Clients send JSON under any content type, or none. */
export function withDocument(handle: (exchange: Exchange, document: unknown) => Answered): Handler {
  return (exchange) => {
    const text = decodeText(exchange.body);
    const scanned = text.ok ? decoded(scanJson(text.value, REQUEST_JSON)) : undefined;
    if (scanned?.ok === false) return failure(scanned.error.status, scanned.error.body);
    let document: unknown;
    try {
      document = JSON.parse(text.ok ? text.value : "");
    } catch (error) {
      const details = text.ok && error instanceof Error ? error.message : "The body is not UTF-8.";
      return json({ message: "Invalid JSON", details }, 400);
    }
    const excessive = excessiveWork(document);
    return excessive === undefined ? handle(exchange, document) : failure(413, excessive);
  };
}

export function withBody<Body>(
  schema: GenericSchema<unknown, Body>,
  handle: (exchange: Exchange, body: Body) => Answered,
): Handler {
  return withDocument((exchange, document) => {
    const body = parse(schema, document, "MARATHON");
    return body.ok ? handle(exchange, body.value) : refusal(body.error);
  });
}

export function withService(
  kind: Kind,
  handle: (exchange: Exchange, service: ServiceRow) => Answered,
): Handler {
  return (exchange) => {
    const service = serviceOf(exchange, kind, exchange.id);
    return service ? handle(exchange, service) : notFound(kind, exchange.id);
  };
}

export function serviceOf(
  { state, caller }: Exchange,
  kind: Kind,
  id: string,
): ServiceRow | undefined {
  const service = findService(state, caller, id);
  return service && kindOf(service) === kind ? service : undefined;
}

/** The apps or pods below the group in the path. */
export function servicesOf({ state, caller, id }: Exchange, kind: Kind): readonly ServiceRow[] {
  return listServices(state, caller, id).filter((service) => kindOf(service) === kind);
}

export function snapshotsOf(exchange: Exchange, kind: Kind): readonly ServiceSnapshot[] {
  return servicesOf(exchange, kind).map((service) => shownSnapshot(exchange, service));
}

/** `definition` may be an old version. */
export function shownSnapshot(
  { state, caller }: Exchange,
  definition: Definition,
): ServiceSnapshot {
  return snapshotOf(state, shownDefinition(caller, definition, state.services.get(definition.id)));
}

/** The absolute id that a document names, before the document is checked. */
export function idIn(document: unknown): string | undefined {
  return isObject(document) && typeof document.id === "string"
    ? absoluteId(document.id)
    : undefined;
}
