/**
 * The JSON documents of Mesos' older HTTP interface, by path.
 *
 * Each shows one moment between steps; long ones are rendered while they are read. Doubles keep
 * their fraction ("4.0"), and times are seconds since 1970. The HTTP layer handles `jsonp`.
 */
import type { MasterState } from "../../state/state.ts";
import { slavesDocument } from "./agents.ts";
import { frameworksDocument } from "./frameworks.ts";
import type { LongText, Query } from "./long-text.ts";
import { offerConstraintsDocument } from "./offer-constraints.ts";
import { registryDocument } from "./registry.ts";
import { rolesDocument } from "./roles.ts";
import { flagsDocument, stateDocument, versionDocument } from "./state.ts";
import { stateSummaryDocument } from "./state-summary.ts";
import { tasksDocument } from "./tasks.ts";

export type Document = (state: MasterState, query: Query, nowMs: number) => string | LongText;

const table = {
  "/version": versionDocument,
  "/state": stateDocument,
  "/state-summary": stateSummaryDocument,
  "/slaves": slavesDocument,
  "/frameworks": frameworksDocument,
  "/tasks": tasksDocument,
  "/roles": rolesDocument,
  "/flags": flagsDocument,
  "/registrar(1)/registry": registryDocument,
  "/allocator/offer_constraints_debug": offerConstraintsDocument,
};

export type DocumentPath = keyof typeof table;

export const documents: { readonly [P in DocumentPath]: Document } = table;
