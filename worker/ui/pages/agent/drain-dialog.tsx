/** Asks before an agent is drained. */
import { useState } from "hono/jsx/dom";
import { DRAIN_DEADLINE_SECONDS } from "../../../protocol/limits.ts";
import type { ListedAgent } from "../../../protocol/records/lists.ts";
import type { DrainPlan } from "../../../protocol/services/answers.ts";
import { withDeadline } from "../../../protocol/services/drain-deadline.ts";
import { formatDuration } from "../../../std/duration.ts";
import { formatCount } from "../../../std/readable.ts";
import { call, send } from "../../client/api.ts";
import { serviceLink } from "../../client/links.ts";
import { useRead } from "../../client/read.ts";
import { Confirm } from "../../parts/dialog.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { DurationField, msOf } from "./duration-field.tsx";
import { EvictionPreview, readEviction, UNTYPED_TASKS_MAX } from "./eviction.tsx";
import { LossList, useLosses } from "./losses.tsx";
import { type NamedAgent, operandOf } from "./operand.ts";

/** Machines are usually drained one after the other, in the same way. */
let last = { deadline: `${DRAIN_DEADLINE_SECONDS / 60}m`, grace: "5m" };

export function DrainDialog(agent: NamedAgent & Pick<ListedAgent, "drain">) {
  const { id, hostname, drain } = agent;
  const [deadline, setDeadline] = useState(last.deadline);
  const [grace, setGrace] = useState(last.grace);
  const isKilling = drain !== undefined && drain.moving_until === undefined;
  const [isNow, setIsNow] = useState(isKilling);
  const [marksGone, setMarksGone] = useState(drain?.mark_gone ?? false);
  const options = { on: { agent: id } };
  const read = useRead(() => readEviction((it) => it.id === id), options);
  const plan = useRead(() => send("GET /services/drain-plan", { agent: [id] }), options);
  const losses = useLosses(id, { isRemoved: marksGone });
  const [deadlineMs, graceMs] = [isNow ? undefined : msOf(deadline), msOf(grace)];
  const isGraceValid = graceMs !== undefined || grace.trim() === "";
  const isValid = isGraceValid && (isNow || deadlineMs !== undefined);
  const count = read.data?.count ?? 0;
  const act = async (): Promise<string> => {
    await startDrain(id, { deadlineMs, graceMs, marksGone });
    last = { deadline, grace };
    return `Draining ${hostname}`;
  };
  const flags = [
    ...(deadlineMs === undefined ? ["--now"] : ["--deadline", formatDuration(deadlineMs)]),
    ...(graceMs === undefined ? [] : ["--max-grace", formatDuration(graceMs)]),
    ...(marksGone ? ["--mark-gone"] : []),
  ];
  return (
    <Confirm
      label={count > 0 ? `Drain and stop ${formatCount(count, "task")}` : "Drain"}
      isDestructive
      isReady={isValid && read.data !== undefined && losses.isSettled}
      typed={marksGone || count > UNTYPED_TASKS_MAX ? hostname : undefined}
      command={isValid ? ["agent", "drain", operandOf(agent), ...flags] : undefined}
      act={act}
    >
      <EvictionPreview read={read} plan={plan.data} />
      {!isNow && (
        <Loaded
          read={plan}
          what="the effect on services"
          show={(it) => servicesText(it, deadlineMs)}
        />
      )}
      {isKilling && (
        <p>
          The tasks are already stopping. You can shorten their grace period, but not extend it.
        </p>
      )}
      {!isKilling && (
        <label>
          <input type="checkbox" checked={isNow} onInput={() => setIsNow(!isNow)} /> Kill all tasks
          now, without moving services first
        </label>
      )}
      {!isNow && (
        <DurationField
          label="Deadline"
          value={deadline}
          onInput={setDeadline}
          isValid={deadlineMs !== undefined}
          help="Service instances that have not moved to another machine by the deadline are stopped. Jobs and runs have until then to finish."
        />
      )}
      <DurationField
        label="Maximum grace period"
        value={grace}
        onInput={setGrace}
        isValid={isGraceValid}
        help="All remaining tasks are asked to stop at once. Each is force-killed after its own grace period or this maximum, whichever is shorter."
      />
      <label>
        <input type="checkbox" checked={marksGone} onInput={() => setMarksGone(!marksGone)} /> After
        the drain, mark the machine gone (removes it permanently)
      </label>
      <div>{marksGone && <LossList agent={agent} losses={losses} />}</div>
    </Confirm>
  );
}

interface DrainTerms {
  /** Undefined: nothing moves first. */
  readonly deadlineMs: number | undefined;
  readonly graceMs: number | undefined;
  readonly marksGone: boolean;
}

function startDrain(id: string, terms: DrainTerms): Promise<unknown> {
  const { deadlineMs, graceMs, marksGone: mark_gone } = terms;
  if (deadlineMs !== undefined) {
    const max_grace_seconds = graceMs === undefined ? undefined : graceMs / 1_000;
    const deadline_seconds = deadlineMs / 1_000;
    const drain = { agent_id: id, deadline_seconds, max_grace_seconds, mark_gone };
    return send("POST /drain-agent", {}, drain);
  }
  const max_grace_period =
    graceMs === undefined
      ? undefined
      : { seconds: Math.floor(graceMs / 1_000), nanos: (graceMs % 1_000) * 1e6 };
  return call({
    type: "DRAIN_AGENT",
    drain_agent: { agent_id: { value: id }, max_grace_period, mark_gone },
  });
}

function servicesText(plan: DrainPlan, deadlineMs: number | undefined) {
  const services = withDeadline(plan.services, deadlineMs);
  const disrupted = services.filter((it) => it.disrupted);
  const moved = services.filter((it) => it.action === "move" && !it.disrupted).length;
  return (
    <div>
      {moved > 0 && <p>{formatCount(moved, "service")} will move without downtime.</p>}
      {disrupted.map(({ id, message }) => (
        <p key={id} class="warning">
          <a href={serviceLink(id)}>{id}</a>: {message}
        </p>
      ))}
    </div>
  );
}
