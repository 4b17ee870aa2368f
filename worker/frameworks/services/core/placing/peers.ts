/** Keeps the reports of the agents on the private network, and assigns their subnets. */

import { halvesOf, KEY_REVOKED } from "../../../../protocol/link/peers.ts";
import { projectOf } from "../../../../protocol/tasks/networks.ts";
import type * as mesos from "../../../../protocol/v1/mesos.ts";
import { isSameJson } from "../../../../std/plain-json.ts";
import { err, ok } from "../../../../std/result.ts";
import { addressIn, overlaps, rangeOf } from "../../../../std/subnets.ts";
import { isInProject } from "../../model/project.ts";
import type { Reply } from "../commands.ts";
import type { KeyedReport, PeerRow } from "../rows.ts";
import { definitionOf } from "../selectors.ts";
import type { Turn } from "../turn.ts";
import { resumeInstances, reviewWitnesses } from "./witnesses.ts";

export function reportPeer(turn: Turn, agentId: string, report: KeyedReport): Reply {
  const { peers, tables } = turn.state;
  const refused = (reason: string): Reply => err({ code: "FORBIDDEN", reason });
  const { publicKey, range } = report;
  // A machine that returns as a new agent keeps its key.
  const twin = peers
    .rows()
    .find((it) => it.agentId !== agentId && it.publicKey === (publicKey ?? ""));
  if (twin && !twin.isLost) return refused(`agent ${twin.hostname} has the same WireGuard key`);
  // All agents know a peer's whole report, so only the machine's key proves that it is the same.
  if (twin && (twin.keyId ? twin.keyId !== report.keyId : twin.hostname !== report.hostname))
    return refused(
      `agent ${twin.hostname} has the same WireGuard key; if this machine replaces it, run rimrock agent gone ${twin.agentId}`,
    );
  if (twin) peers.delete(twin.agentId);
  const known = peers.get(agentId);
  const taken = new Set(peers.rows().flatMap((it) => (it === known ? [] : it.subnet)));
  const subnet = freeSubnet(range, taken, known?.subnet ?? report.subnet);
  if (subnet === undefined)
    return refused(
      `${range} has no free subnet; remove dead machines with rimrock agent gone, or enlarge --network-private-range`,
    );
  // A machine gets the connections to a service only for instances that were placed on it.
  const members = report.members.filter(({ ip, service, launch, project }) => {
    const instance = turn.state.instances.get(launch.replace(/\.\d+$/, ""));
    const spec = instance?.site?.agentId === agentId && definitionOf(turn.state, instance).spec;
    const isOwn = spec && spec.id === service && projectOf(spec) === project;
    return overlaps(ip, subnet) && (service === undefined || isOwn);
  });
  const { seq = tables.newSeq(), presumedLostMs } = known ?? {};
  putPeer(turn, { ...report, agentId, subnet, members, seq, presumedLostMs });
  if (known?.isLost && known.machine === report.machine) resumeInstances(turn, agentId);
  return ok({});
}

function freeSubnet(range: string, taken: ReadonlySet<string>, had?: string): string | undefined {
  const { members } = halvesOf(range);
  if (had && overlaps(had, members) && !taken.has(had)) return had;
  const { first, last } = rangeOf(members);
  for (let offset = 0; offset < last - first; offset += 256) {
    const subnet = `${addressIn(members, offset)}/24`;
    if (!taken.has(subnet)) return subnet;
  }
  return undefined;
}

/** An unreachable agent stays, as its tasks may still serve. One with a revoked key does not. */
export function losePeer(
  turn: Turn,
  agentId: string,
  { state, message }: Pick<mesos.TaskStatus, "state" | "message">,
): void {
  const peer = turn.state.peers.get(agentId);
  if (peer === undefined) return;
  putPeer(turn, { ...peer, isLost: true, dueMs: undefined, isUndisputed: undefined });
  if (state !== "TASK_UNREACHABLE" || message === KEY_REVOKED) turn.state.peers.delete(agentId);
}

function putPeer(turn: Turn, row: PeerRow): void {
  const { state, dirty } = turn;
  const before = state.peers.get(row.agentId);
  if (isSameJson(before, row)) return;
  state.peers.put(row);
  if (isSameJson({ ...before, members: [] }, { ...row, members: [] })) {
    // A broken link concerns the projects that are on both of its ends.
    if (row.silent.length === 0 && !Object.values(row.links ?? {}).includes("DEAD")) return;
  }
  for (const { id, spec } of state.services.rows()) if (isInProject(spec)) dirty.add(id);
  reviewWitnesses(turn);
}
