/**
 * The audit log: who changed what, when, and with which call.
 *
 * Every operator call that changes the cluster goes through `audited`, which derives the entry from
 * the Changes, so a new call needs no code here. Invalid calls and side effects, such as rescinded
 * offers, are not logged.
 *
 * 1. The last `AUDIT_ENTRIES_MAX` entries are kept.
 * 2. An entry is bounded: long texts are cut, and changes that do not fit are counted.
 * 3. An entry is written in the same transaction as its changes.
 */

import type { Permission } from "../../api/permission.ts";
import type { Quantities } from "../../resources/resource.ts";
import { formatResources } from "../../resources/text.ts";
import type { Change } from "../../std/table.ts";
import { frameworkInfo } from "../facts/framework.ts";
import { appendAudit, auditText, boundedChanges } from "../state/audit-log.ts";
import type { AuditChange } from "../state/audit-rows.ts";
import type { RoleRow, Rows, TableName } from "../state/rows.ts";
import { refuse, type Turn } from "../state/turn.ts";
import { permissionError } from "./sight.ts";

/** Authorizes the call, runs `change`, and logs it unless it was refused. */
export function audited(
  turn: Turn,
  { call, permission }: { readonly call: string; readonly permission: Permission },
  change: () => void,
): void {
  const refused = permissionError(turn.principal, permission);
  if (refused !== undefined) {
    refuse(turn, refused);
    return;
  }
  const { state, effects } = turn;
  const firstChange = state.changes.length;
  const firstEffect = effects.length;
  change();
  const isCarriedOut = effects
    .slice(firstEffect)
    .some((effect) => effect.type === "REPLY" && effect.reply.type !== "REFUSED");
  if (!isCarriedOut) return;
  const { kept, leftOut } = boundedChanges(auditChanges(state.changes.slice(firstChange)));
  appendAudit(turn, { call, changes: kept, ...(leftOut > 0 && { leftOut }) });
}

/** The audited values of a row, by field name. */
type AuditFields = Readonly<Record<string, string | undefined>>;

function secondsText(ms: number | undefined): string | undefined {
  return ms === undefined ? undefined : `${ms / 1_000}secs`;
}

/** The audited tables: how to name a row, and which values to compare. */
const auditedTables: {
  readonly [T in TableName]?: {
    readonly subject: (row: Rows[T]) => string;
    readonly facts: (row: Rows[T]) => AuditFields;
    /** Whether to log the row's deletion. */
    readonly whenDeleted: boolean;
  };
} = {
  cluster: {
    subject: () => "cluster",
    facts: ({ policy, sharing, isolation }) => ({
      policy,
      "reclaim after": secondsText(sharing?.reclaimAfterMs),
      "minimum run time": secondsText(sharing?.minRunMs),
      "half-life": secondsText(sharing?.halfLifeMs),
      isolation: isolation?.mode,
      ...Object.fromEntries(
        [
          ...(isolation?.hostPaths ?? []).map((it) => `host path ${it}`),
          ...(isolation?.sharingRoles ?? []).map((it) => `shared directories for ${it}`),
        ].map((fact) => [fact, "allowed"]),
      ),
    }),
    whenDeleted: false,
  },
  acl: {
    subject: () => "access lists",
    facts: ({ permissive, lists }) => {
      const entries = Object.entries(lists).flatMap(([name, list]) =>
        list.map(({ principals, objects }, at) => [
          `${name}[${at}]`,
          `${JSON.stringify(principals)} on ${JSON.stringify(objects)}`,
        ]),
      );
      return { permissive: String(permissive), ...Object.fromEntries(entries) };
    },
    whenDeleted: true,
  },
  role: {
    subject: ({ name }) => `role ${name}`,
    facts: ({ weight, priority, quota, lends, noticeMs, personLimit }) => ({
      weight: weight?.toString(),
      priority: priority?.toString(),
      quota: quota && quotaText(quota),
      lends: lends?.toString(),
      "preemption notice": secondsText(noticeMs),
      "limit for each person": personLimit && quotaText({ guarantees: {}, limits: personLimit }),
    }),
    whenDeleted: true,
  },
  agent: {
    subject: ({ id }) => `agent ${id}`,
    facts: ({ service, total }) => ({ service: service.state, resources: formatResources(total) }),
    whenDeleted: false,
  },
  credential: {
    subject: ({ id }) => `credential ${id}`,
    facts: ({ kind, principal, roles, createdMs, machine }) => ({
      machine: machine?.name,
      grant: [`${kind} ${principal}`, ...(roles ?? [])].join(", "),
      created: new Date(createdMs).toISOString(),
    }),
    whenDeleted: true,
  },
  goneAgent: {
    subject: ({ id }) => `agent ${id}`,
    facts: () => ({ gone: "true" }),
    whenDeleted: false,
  },
  task: {
    subject: ({ frameworkId, id }) => `task ${frameworkId}/${id}`,
    facts: ({ killedBy }) => ({ killed: killedBy && new Date(killedBy.atMs).toISOString() }),
    whenDeleted: false,
  },
  secret: {
    subject: ({ name }) => `secret ${name}`,
    facts: ({ version, roles, principals }) => ({
      version: String(version),
      roles: roles.join(", ") || undefined,
      principals: principals.join(", ") || undefined,
    }),
    whenDeleted: true,
  },
  hook: {
    subject: ({ name }) => `hook ${name}`,
    facts: ({ origin, format, filter, owner, disabled }) => ({
      origin,
      format,
      ...filter,
      types: filter.types.join(", "),
      owner: owner?.value,
      disabled: disabled?.reason,
    }),
    whenDeleted: true,
  },
  fleet: {
    subject: ({ name }) => `fleet ${name}`,
    facts: ({ mode }) => ({ mode }),
    whenDeleted: true,
  },
  machine: {
    subject: ({ hostname, ip }) => `machine ${[hostname, ip].filter(Boolean).join(" / ")}`,
    facts: ({ mode, startNs, durationNs }) => ({
      mode,
      start: isoTime(startNs),
      duration: durationNs === undefined ? undefined : `${Number(durationNs) / 1e9}secs`,
    }),
    whenDeleted: true,
  },
  framework: {
    subject: ({ id }) => `framework ${id}`,
    facts: (row) => ({ name: frameworkInfo(row).name }),
    whenDeleted: true,
  },
};

/** A row that changed several times is logged once, from its first state to its last. */
function auditChanges(changes: readonly Change[]): readonly AuditChange[] {
  const ends = new Map<string, Change>();
  for (const change of changes) {
    const place = `${change.table}|${change.key}`;
    const { before } = ends.get(place) ?? change;
    ends.set(place, { ...change, before });
  }
  return [...ends.values()].flatMap(differences);
}

function differences(change: Change): readonly AuditChange[] {
  const { before, after } = change;
  // The table name determines the row type.
  const entry = auditedTables[change.table as TableName] as
    | {
        subject: (row: unknown) => string;
        facts: (row: unknown) => AuditFields;
        whenDeleted: boolean;
      }
    | undefined;
  const row = after ?? before;
  if (entry === undefined || row === undefined) return [];
  if (after === undefined && !entry.whenDeleted) return [];
  const old: AuditFields = before === undefined ? {} : entry.facts(before);
  const now: AuditFields = after === undefined ? {} : entry.facts(after);
  const subject = auditText(entry.subject(row));
  const fields = [...new Set([...Object.keys(old), ...Object.keys(now)])];
  return fields
    .filter((field) => old[field] !== now[field])
    .map((field) => ({
      subject,
      field,
      ...(old[field] !== undefined && { before: auditText(old[field]) }),
      ...(now[field] !== undefined && { after: auditText(now[field]) }),
    }));
}

/** Formats nanoseconds since 1970; values beyond the range of Date stay as they are. */
function isoTime(ns: string): string {
  const date = new Date(Number(BigInt(ns) / 1_000_000n));
  return Number.isNaN(date.getTime()) ? `${ns}ns` : date.toISOString();
}

/** "guarantees cpus:2;mem:64, limits cpus:4"; a limit of 0 is shown. */
export function quotaText({ guarantees, limits }: NonNullable<RoleRow["quota"]>): string {
  const parts = [
    ["guarantees", amountsText(guarantees)],
    ["limits", amountsText(limits)],
  ].filter(([, text]) => text !== "");
  return parts.map((part) => part.join(" ")).join(", ");
}

function amountsText(quantities: Quantities): string {
  const entries = Object.entries(quantities).sort(([a], [b]) => (a < b ? -1 : 1));
  return entries.map(([kind, thousandths]) => `${kind}:${thousandths / 1_000}`).join(";");
}
