/** Looks up the version that a path or a body names. */

import { err, ok, type Result } from "../../../std/result.ts";
import { maySee } from "../../core/rights.ts";
import { findVersion } from "../core/deploying/versions.ts";
import type { Definition, Version } from "../core/rows.ts";
import { ownedOf, shownDefinition } from "../core/selectors.ts";
import { failure, json, notFound } from "./answers.ts";
import type { Exchange } from "./exchange.ts";
import { definitionJson, kindOf } from "./shapes/definition.ts";

/** Clients parse a version as a time, and may write it back in another form. */
export function parseVersion(text: string): Result<Version, Response> {
  const atMs = /^\d{4}-\d\d-\d\dT.+(?:Z|[+-]\d\d:?\d\d)$/.test(text) ? Date.parse(text) : NaN;
  if (!Number.isNaN(atMs)) return ok(new Date(atMs).toISOString());
  return err(
    failure(422, `Invalid timestamp '${text}'. Expected one like 2026-01-31T10:11:12.345Z.`),
  );
}

export function oldDefinition(
  { state, caller }: Exchange,
  service: Definition,
  text: string,
): Result<Definition, Response> {
  const version = parseVersion(text);
  if (!version.ok) return version;
  const old = findVersion(state, service, version.value);
  // An old version may have had another role or user.
  if (old && maySee(caller, ownedOf(old))) return ok(old);
  return err(notFound(kindOf(service), service.id, version.value));
}

export function showVersion(exchange: Exchange, service: Definition): Response {
  const old = oldDefinition(exchange, service, exchange.part);
  return old.ok
    ? json(definitionJson(shownDefinition(exchange.caller, old.value, service)))
    : old.error;
}
