/** `/state`, the whole cluster in one document, and its parts `/version` and `/flags`. */

import { versionFacts } from "../../../protocol/build-facts.ts";
import {
  double,
  integer,
  type JsonText,
  list,
  type Members,
  message,
  object,
  seconds,
  string,
  strings,
} from "../../../protocol/wire/json-document.ts";
import { defined } from "../../../std/assert.ts";
import { isInService, registeredAgents } from "../../facts/agent.ts";
import { masterInfo } from "../../facts/master-info.ts";
import type { MasterState } from "../../state/state.ts";
import { flagsOf } from "../flags.ts";
import { mapAgents } from "../snapshot.ts";
import { agentMembers } from "./agents.ts";
import { frameworksMembers } from "./frameworks.ts";
import { type LongText, listPieces, longDocument } from "./long-text.ts";

export function stateDocument(state: MasterState): LongText {
  const registered = registeredAgents(state);
  const active = registered.filter(isInService).length;
  const head = {
    version: string(state.settings.version),
    ...buildMembers(state),
    ...masterMembers(state),
    activated_slaves: double(active),
    deactivated_slaves: double(registered.length - active),
    unreachable_slaves: double(state.tables.agent.size - registered.length),
    ...leaderMembers(state),
    flags: state.sees?.({ type: "VIEW_FLAGS" }) === false ? undefined : flagsText(state),
  };
  return longDocument(state, (snapshot) => ({
    ...head,
    slaves: () => listPieces(mapAgents(snapshot, (row, held) => object(agentMembers(row, held)))),
    recovered_slaves: list([]),
    ...frameworksMembers(snapshot, () => true),
    orphan_tasks: list([]),
    unregistered_frameworks: list([]),
  }));
}

/** There is no election: the object leads from its start. */
function masterMembers(state: MasterState): Members {
  const { id, pid, hostname, capabilities, domain } = masterInfo(state);
  return {
    start_time: seconds(state.startedMs),
    elected_time: seconds(state.startedMs),
    id: string(id),
    pid: string(defined(pid, "the master has a pid")),
    hostname: string(hostname ?? ""),
    capabilities: strings((capabilities ?? []).flatMap(({ type }) => type ?? [])),
    domain: domain && message("mesos.v1.DomainInfo", domain),
  };
}

function leaderMembers(state: MasterState): Members {
  const { id, pid, port, hostname, domain } = masterInfo(state);
  const actor = string(defined(pid, "the master has a pid"));
  return {
    leader: actor,
    leader_info: object({
      id: string(id),
      pid: actor,
      port: integer(port),
      hostname: string(hostname ?? ""),
      domain: domain && message("mesos.v1.DomainInfo", domain),
    }),
  };
}

/** `/version` */
export function versionDocument(state: MasterState): string {
  return object({ ...buildMembers(state), version: string(state.settings.version) });
}

export function buildMembers(state: MasterState): Members {
  const { version, build } = state.settings;
  const { build_date, build_time, build_user, git_sha } = versionFacts(version, build);
  return {
    build_date: string(build_date),
    build_time: double(build_time),
    build_user: string(build_user),
    git_sha: git_sha === undefined ? undefined : string(git_sha),
  };
}

/** `/flags` */
export function flagsDocument(state: MasterState): string {
  return object({ flags: flagsText(state) });
}

export function flagsText(state: MasterState): JsonText {
  return object(Object.fromEntries(flagsOf(state).map(({ name, value }) => [name, string(value)])));
}
