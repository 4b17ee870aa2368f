/** The pages that show the tables of worker/api: permissions, totals, and Mesos' calls. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { agentCalls, agentEndpoints, executorCalls } from "../../worker/api/agent-calls.ts";
import { masterCalls, schedulerCalls } from "../../worker/api/master-calls.ts";
import { listedPaths, masterEndpoints } from "../../worker/api/master-endpoints.ts";
import type { Permission } from "../../worker/api/permission.ts";
import { type Holder, type Right, rights } from "../../worker/api/rights/table.ts";
import { formatTotal, shareOf, TOTALS, type TotalName } from "../../worker/api/totals.ts";
import { enumRows } from "../../worker/protocol/descriptors.ts";
import { defined, unreachable } from "../../worker/std/assert.ts";
import { expectCurrent, table } from "./generated.ts";

type Entries = Readonly<Record<string, { kind: string; permission?: Permission }>>;

const read = (path: string): string => readFileSync(new URL(path, import.meta.url), "utf8");
const code = (name: string): string => `\`${name}\``;
const codes = (names: readonly string[]): string => names.map(code).join(", ");

test("permissions.md has every action, with the kinds of caller that may take it", async () => {
  const all = Object.entries<Right>(rights);
  const kinds = [...new Set(all.flatMap(([, { holders }]) => holders))];
  const rows = all.map(([action, right]) => [
    code(action),
    ...kinds.map((kind) => grant(right, kind)),
    codes([right.list, right.asUser].filter((list) => list !== undefined)),
  ]);
  await expectCurrent(
    "reference/permissions.md",
    `# Permissions

Each row is an action, and each column a kind of caller; "anonymous" applies only where authentication is disabled. [Access lists](access-lists.md) explains the kinds and their further restrictions.

${table(["Action", ...kinds, "Restricted by the access list"], rows)}`,
  );
});

test("totals.md has every total", async () => {
  const rows = (Object.keys(TOTALS) as TotalName[]).map((name) => {
    const { what, total, advice } = TOTALS[name];
    return [what, formatTotal(name, total), formatTotal(name, shareOf(name)), advice];
  });
  await expectCurrent(
    "reference/totals.md",
    `# Cluster totals

All users of a cluster share these totals. [Limits](limits.md#shares) explains how they are divided and counted.

${table(["What", "Cluster total", "Most for one principal", "At the limit"], rows)}`,
  );
});

const apis: Readonly<Record<string, Entries>> = {
  "Scheduler calls": schedulerCalls,
  "Operator calls": masterCalls,
  "Agent calls": agentCalls,
  "Executor calls": executorCalls,
  "Endpoints of the agent": agentEndpoints,
};

const enums = {
  "Scheduler events": "mesos.v1.scheduler.Event.Type",
  "Offer operations": "mesos.v1.Offer.Operation.Type",
  "Framework capabilities": "mesos.v1.FrameworkInfo.Capability.Type",
  "Agent capabilities": "mesos.v1.AgentInfo.Capability.Type",
};

test("mesos-api.md has every call, endpoint, event and capability", async () => {
  const calls = Object.entries(apis).map(([heading, entries]) => {
    const rows = Object.entries(entries)
      .filter(([name]) => name !== "UNKNOWN")
      .map(([name, { kind, permission }]) =>
        kind === "NOT_SERVED"
          ? [code(name), "no (501)", ""]
          : [code(name), "yes", needed(defined(permission, `${name} has a permission`))],
      );
    return `## ${heading}\n\n${table(["Name", "Served", "Permission"], rows)}`;
  });
  const values = Object.entries(enums).map(
    ([heading, name]) => `## ${heading}\n\n${codes(valuesOf(name))}`,
  );
  await expectCurrent(
    "reference/mesos-api.md",
    `# The Mesos API

Rimrock serves these parts of the Mesos v1 HTTP API. [Compatibility](compatibility.md) lists the differences from Mesos, and [Permissions](permissions.md) the callers that have each permission.

${[...calls, `## Endpoints of the master\n\n${codes(mesosPaths())}`, ...values].join("\n\n")}`,
  );
});

test("compatibility.md describes only calls, events and operations that exist", () => {
  const known = new Set([
    ...Object.values(apis).flatMap(Object.keys),
    ...Object.values(enums).flatMap(valuesOf),
  ]);
  const section = read("../../docs/reference/compatibility.md")
    .split(/^## /m)
    .filter((part) => /^(?:Scheduler|Operator|Agent)/.test(part))
    .join("");
  const named = [...section.matchAll(/`([A-Z_]+)`/g)].map(([, name = ""]) => name);
  expect(named).toContain("SUBSCRIBE");
  const isOther = (name: string): boolean => /^(?:RIMROCK|MESOS|TASK|REASON|OPERATION)_/.test(name);
  expect(named.filter((name) => !known.has(name) && !isOther(name))).toEqual([]);
});

function grant({ holders, isOwned, needsOffer }: Right, kind: Holder): string {
  if (!holders.includes(kind)) return "";
  const conditions = [isOwned && "its own", needsOffer && "through offers"].filter(Boolean);
  return (kind === "framework" && conditions.join(", ")) || "yes";
}

function needed(permission: Permission): string {
  switch (permission.kind) {
    case "PUBLIC":
      return "no specific permission";
    case "SECRET":
      return "the executor's token";
    case "ACTION":
      return code(permission.action.type);
    case "OBJECTS":
    case "CONTAINER":
      return code(permission.action);
    case "VIEW":
      return `filtered by ${codes(permission.views)}`;
    default:
      return unreachable(permission);
  }
}

function valuesOf(name: string): readonly string[] {
  const values = Object.keys(defined(enumRows[name], `${name} is an enum`));
  return values.filter((value) => value !== "UNKNOWN");
}

/** The master's paths, without those of Rimrock's own contract and of built-in frameworks. */
function mesosPaths(): readonly string[] {
  const { paths } = JSON.parse(read("../../worker/protocol/http/openapi.json"));
  const builtIn = Object.entries(masterEndpoints).filter(([, entry]) => "builtIn" in entry);
  const own = [...Object.keys(paths), ...builtIn.map(([path]) => path.replace(/\/\*$/, ""))];
  // The pings belong to Marathon's and Chronos' APIs.
  return listedPaths.filter((path) => !own.includes(path) && !path.endsWith("/ping"));
}
