/** Takes an agent out of service and back. Every action asks first. */

import type { ListedAgent } from "../../../protocol/records/lists.ts";
import { formatCount } from "../../../std/readable.ts";
import { call } from "../../client/api.ts";
import { useRead } from "../../client/read.ts";
import { Confirm, openDialog } from "../../parts/dialog.tsx";
import type { PageAction } from "../../parts/page.tsx";
import { isConnected } from "../../text/agent-verdict.ts";
import { DrainDialog } from "./drain-dialog.tsx";
import { EvictionPreview, readEviction } from "./eviction.tsx";
import { LossList, useLosses } from "./losses.tsx";
import { operandOf } from "./operand.ts";
import { openRetire } from "./retire-dialog.tsx";
import { UpgradeDialog } from "./upgrade-dialog.tsx";

type Agent = Pick<
  ListedAgent,
  "id" | "hostname" | "state" | "rimrock_version" | "service" | "drain" | "tasks" | "off"
>;

/** Only those that the master accepts in the agent's present state. */
export function serviceActions(agent: Agent): readonly PageAction[] {
  const { hostname, service } = agent;
  if (service === undefined) return [];
  const asking = (title: string, Dialog: typeof Gone) => ({
    title,
    run: () => openDialog(title, <Dialog {...agent} />),
  });
  const drain = { label: "Drain…", keys: ["D"], ...asking(`Drain ${hostname}`, DrainDialog) };
  const deactivate = {
    label: "Deactivate…",
    isRare: true,
    keys: ["C"],
    ...asking(`Deactivate ${hostname}`, Deactivate),
  };
  const reactivate = {
    label: "Reactivate…",
    keys: ["C"],
    ...asking(`Reactivate ${hostname}`, Reactivate),
  };
  const byService = {
    ACTIVE: [drain, deactivate],
    DEACTIVATED: [drain, reactivate],
    DRAINING: [
      { ...drain, label: "Speed up drain…" },
      ...(agent.drain?.moving_until ? [reactivate] : []),
    ],
    // Its fleet would no longer switch it on.
    DRAINED: agent.off ? [] : [reactivate],
  };
  const whileConnected = [
    { label: "Retire…", title: `Retire ${hostname}`, run: () => openRetire(agent) },
    { label: "Upgrade…", isRare: true, ...asking(`Upgrade ${hostname}`, UpgradeDialog) },
  ];
  // An unreachable machine cannot be retired, so marking it gone takes that place.
  const gone = { label: "Mark gone…", isDestructive: true, isRare: isConnected(agent) };
  return [
    ...byService[service],
    ...(isConnected(agent) ? whileConnected : []),
    { ...gone, ...asking(`Mark ${hostname} gone`, Gone) },
  ];
}

function Deactivate(agent: Agent) {
  const { id, hostname, tasks } = agent;
  const act = async (): Promise<string> => {
    await call({ type: "DEACTIVATE_AGENT", deactivate_agent: { agent_id: { value: id } } });
    return `Deactivated ${hostname}`;
  };
  return (
    <Confirm label="Deactivate" command={["agent", "deactivate", operandOf(agent)]} act={act}>
      <p>
        No new tasks will be scheduled on this machine, and its outstanding resource offers are
        withdrawn. {tasks > 0 && `Its ${formatCount(tasks, "task keeps", "tasks keep")} running.`}
      </p>
    </Confirm>
  );
}

function Reactivate(agent: Agent) {
  const { id, hostname } = agent;
  const act = async (): Promise<string> => {
    await call({ type: "REACTIVATE_AGENT", reactivate_agent: { agent_id: { value: id } } });
    return `Reactivated ${hostname}`;
  };
  return (
    <Confirm label="Reactivate" command={["agent", "reactivate", operandOf(agent)]} act={act}>
      <p>New tasks can be scheduled on this machine again.</p>
    </Confirm>
  );
}

function Gone(agent: Agent) {
  const { id, hostname } = agent;
  const losses = useLosses(id, { isRemoved: true });
  const read = useRead(() => readEviction((it) => it.id === id), { on: { agent: id } });
  const count = read.data?.count ?? 0;
  const act = async (): Promise<string> => {
    await call({ type: "MARK_AGENT_GONE", mark_agent_gone: { agent_id: { value: id } } });
    return `Marked ${hostname} gone`;
  };
  return (
    <Confirm
      label={count > 0 ? `Mark gone and stop ${formatCount(count, "task")}` : "Mark gone"}
      isDestructive
      isReady={read.data !== undefined && losses.isSettled}
      typed={hostname}
      command={["agent", "gone", operandOf(agent)]}
      act={act}
    >
      <p>
        This permanently removes the machine from the cluster and cannot be undone. The agent shuts
        down and cannot reconnect. The cluster deletes its records of the machine's reservations and
        persistent volumes. The volumes' files stay on the machine's disk.
      </p>
      <LossList agent={agent} losses={losses} />
      <EvictionPreview read={read} />
    </Confirm>
  );
}
