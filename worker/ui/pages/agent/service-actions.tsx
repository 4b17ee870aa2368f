/** Takes an agent out of service and back. Every action asks first. */

import type { ListedAgent } from "../../../protocol/records/lists.ts";
import { formatCount } from "../../../std/readable.ts";
import { call, get } from "../../client/api.ts";
import { useRead } from "../../client/read.ts";
import { Confirm, openDialog } from "../../parts/dialog.tsx";
import type { PageAction } from "../../parts/page.tsx";
import { Warnings } from "../../parts/warnings.tsx";
import { DrainDialog } from "./drain-dialog.tsx";
import { EvictionPreview, readEviction } from "./eviction.tsx";

type Agent = Pick<ListedAgent, "id" | "hostname" | "service" | "drain" | "tasks">;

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
    DRAINED: [reactivate],
  };
  return [
    ...byService[service],
    { label: "Mark gone…", isDestructive: true, ...asking(`Mark ${hostname} gone`, Gone) },
  ];
}

function Deactivate({ id, hostname, tasks }: Agent) {
  const act = async (): Promise<string> => {
    await call({ type: "DEACTIVATE_AGENT", deactivate_agent: { agent_id: { value: id } } });
    return `Deactivated ${hostname}`;
  };
  return (
    <Confirm label="Deactivate" command={["agent", "deactivate", id]} act={act}>
      <p>
        No new tasks will be scheduled on this agent, and its outstanding resource offers are
        withdrawn. {tasks > 0 && `Its ${formatCount(tasks, "task keeps", "tasks keep")} running.`}
      </p>
    </Confirm>
  );
}

function Reactivate({ id, hostname }: Agent) {
  const act = async (): Promise<string> => {
    await call({ type: "REACTIVATE_AGENT", reactivate_agent: { agent_id: { value: id } } });
    return `Reactivated ${hostname}`;
  };
  return (
    <Confirm label="Reactivate" command={["agent", "reactivate", id]} act={act}>
      <p>New tasks can be scheduled on this agent again.</p>
    </Confirm>
  );
}

function Gone({ id, hostname }: Agent) {
  const stored = useRead(() => get("GET /volumes", { agent: id, limit: 1_000 }));
  const advice = stored.data?.volumes.flatMap(({ name, service, recovery }) =>
    recovery ? `Volume ${name} of ${service}: ${recovery}` : [],
  );
  const read = useRead(() => readEviction((agent) => agent.id === id), { on: { agent: id } });
  const count = read.data?.count ?? 0;
  const act = async (): Promise<string> => {
    await call({ type: "MARK_AGENT_GONE", mark_agent_gone: { agent_id: { value: id } } });
    return `Marked ${hostname} gone`;
  };
  return (
    <Confirm
      label={count > 0 ? `Mark gone and stop ${formatCount(count, "task")}` : "Mark gone"}
      isDestructive
      isReady={read.data !== undefined}
      typed={hostname}
      command={["agent", "gone", id]}
      act={act}
    >
      <Warnings texts={advice} />
      <p>
        This permanently removes the agent from the cluster and cannot be undone. The agent shuts
        down and cannot reconnect. The cluster deletes its records of the agent's reservations and
        persistent volumes. The volumes' files stay on the machine's disk.
      </p>
      <EvictionPreview read={read} />
    </Confirm>
  );
}
