/** Asks before an agent is drained. */
import { useState } from "hono/jsx/dom";
import type { ListedAgent } from "../../../protocol/records/lists.ts";
import { DURATION_FORM, formatDuration, parseDurationMs } from "../../../std/duration.ts";
import { formatCount } from "../../../std/readable.ts";
import { call } from "../../client/api.ts";
import { useRead } from "../../client/read.ts";
import { Confirm, fieldValue } from "../../parts/dialog.tsx";
import { EvictionPreview, readEviction, UNTYPED_TASKS_MAX } from "./eviction.tsx";

/** Machines are usually drained one after the other, in the same way. */
let lastDeadline = "5m";

export function DrainDialog({
  id,
  hostname,
  drain,
}: Pick<ListedAgent, "id" | "hostname" | "drain">) {
  const [deadline, setDeadline] = useState(lastDeadline);
  const [marksGone, setMarksGone] = useState(drain?.mark_gone ?? false);
  const read = useRead(() => readEviction((agent) => agent.id === id), { on: { agent: id } });
  const parsed = parseDurationMs(deadline, { bareUnit: "secs" });
  const graceMs = parsed.ok && parsed.value >= 0 ? Math.round(parsed.value) : undefined;
  const isValid = graceMs !== undefined || deadline.trim() === "";
  const count = read.data?.count ?? 0;
  const act = async (): Promise<string> => {
    const max_grace_period =
      graceMs === undefined
        ? undefined
        : { seconds: Math.floor(graceMs / 1_000), nanos: (graceMs % 1_000) * 1e6 };
    await call({
      type: "DRAIN_AGENT",
      drain_agent: { agent_id: { value: id }, max_grace_period, mark_gone: marksGone },
    });
    lastDeadline = deadline;
    return `Draining ${hostname}`;
  };
  const flags = [
    ...(graceMs === undefined ? [] : ["--max-grace", formatDuration(graceMs)]),
    ...(marksGone ? ["--mark-gone"] : []),
  ];
  return (
    <Confirm
      label={count > 0 ? `Drain and end ${formatCount(count, "task")}` : "Drain"}
      isDestructive
      isReady={isValid && read.data !== undefined}
      typed={marksGone || count > UNTYPED_TASKS_MAX ? hostname : undefined}
      command={isValid ? ["agent", "drain", id, ...flags] : undefined}
      act={act}
    >
      <EvictionPreview read={read} />
      {drain && <p>Tasks that are stopping already cannot get more time, only less.</p>}
      <label>
        Deadline
        <input
          value={deadline}
          placeholder="none"
          aria-invalid={isValid ? "false" : "true"}
          onInput={(event) => setDeadline(fieldValue(event))}
        />
        <small>
          {isValid
            ? "All tasks are asked to stop at once. Each is killed after its own grace period or at the deadline, whichever comes first."
            : `Write ${DURATION_FORM}.`}
        </small>
      </label>
      <label>
        <input type="checkbox" checked={marksGone} onInput={() => setMarksGone(!marksGone)} /> Then
        mark the agent gone, for good
      </label>
    </Confirm>
  );
}
