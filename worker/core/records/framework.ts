/** A framework's row as a record. */
import { type FrameworkRecord, type FrameworkRef, timeOf } from "../../protocol/records/records.ts";
import { frameworkInfo, rolesOf } from "../facts/framework.ts";
import type { AnyFramework } from "../state/rows.ts";
import { shortText } from "./values.ts";

export function frameworkRef(row: AnyFramework): FrameworkRef {
  const { name, user, principal } = frameworkInfo(row);
  return {
    id: row.id,
    name: shortText(name),
    user: shortText(user),
    principal: principal && shortText(principal),
  };
}

export function frameworkRecord(row: AnyFramework): FrameworkRecord {
  const info = frameworkInfo(row);
  return {
    ...frameworkRef(row),
    ...standingOf(row),
    registered: timeOf(row.registeredMs),
    roles: rolesOf(info),
    suppressed_roles: "suppressedRoles" in row ? row.suppressedRoles : [],
    hostname: info.hostname && shortText(info.hostname),
    webui_url: info.webui_url && shortText(info.webui_url),
  };
}

function standingOf(row: AnyFramework): Pick<FrameworkRecord, "state" | "since" | "deadline"> {
  if ("unregisteredMs" in row) return { state: "REMOVED", since: timeOf(row.unregisteredMs) };
  const { connection } = row;
  const { state } = connection;
  if (state === "CONNECTED") return { state, since: timeOf(row.reregisteredMs) };
  return { state, since: timeOf(connection.sinceMs), deadline: timeOf(connection.removeAtMs) };
}
