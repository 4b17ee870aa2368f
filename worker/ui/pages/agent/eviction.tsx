/** What taking agents out of service ends, and whether that fits elsewhere. */
import { frameworkTitle, taskName } from "../../text/task-verdict.ts";
import "./eviction.css";
import type { ListedAgent } from "../../../protocol/records/lists.ts";
import type { DrainPlan } from "../../../protocol/services/answers.ts";
import { serviceOf } from "../../../protocol/services/framework.ts";
import { formatAmounts, formatCount, formatNumber } from "../../../std/readable.ts";
import { allAgents } from "../../client/all-agents.ts";
import { search, send } from "../../client/api.ts";
import { taskLink } from "../../client/links.ts";
import type { Read } from "../../client/read.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { State } from "../../parts/state.tsx";
import { Table } from "../../parts/table.tsx";
import { fitFields, placeElsewhere } from "../../text/fit.ts";

const PLACED_MAX = 1_000;
/** Each costs a search through all tasks. */
const AGENTS_MAX = 20;
/** Ending more tasks than this needs a typed confirmation. */
export const UNTYPED_TASKS_MAX = 10;

export async function readEviction(
  isLeaving: (agent: Pick<ListedAgent, "id" | "hostname" | "ip">) => boolean,
) {
  const agents = await allAgents({
    sort: "-free.cpus",
    fields: [...fitFields, "ip", "state", "tasks"],
  });
  const leaving = agents.filter((agent) => agent.tasks > 0 && isLeaving(agent));
  const fields = ["id", "run", "name", "framework", "role", "resources"] as const;
  const pages = await Promise.all(
    leaving
      .slice(0, AGENTS_MAX)
      .map(({ id }) =>
        search("tasks", { agent: id, state: ["live"], sort: "name", limit: PLACED_MAX, fields }),
      ),
  );
  const volumes = await Promise.all(
    leaving
      .slice(0, AGENTS_MAX)
      .map(({ id }) => send("GET /volumes", { agent: id, limit: PLACED_MAX })),
  );
  const staying = agents.filter((agent) => agent.state === "ACTIVE" && !isLeaving(agent));
  return {
    count: leaving.reduce((sum, { tasks }, at) => sum + (pages[at]?.count ?? tasks), 0),
    instancesWithVolumes: volumes.flatMap((page) => page.volumes.map((it) => it.instance_id)),
    places: placeElsewhere(pages.flatMap(({ tasks }) => tasks).slice(0, PLACED_MAX), staying),
  };
}

type Eviction = Awaited<ReturnType<typeof readEviction>>;

export function EvictionPreview({
  read,
  plan,
}: {
  readonly read: Read<Eviction>;
  readonly plan?: DrainPlan;
}) {
  return (
    <Loaded
      read={read}
      what="the affected tasks"
      show={(eviction) =>
        eviction.count === 0 ? (
          <p>
            <strong>No tasks are affected.</strong>
          </p>
        ) : (
          <Places {...eviction} plan={plan} />
        )
      }
    />
  );
}

function Places({ plan, ...eviction }: Eviction & { readonly plan: DrainPlan | undefined }) {
  const { count, places, instancesWithVolumes } = eviction;
  const pinned = new Set(plan?.services.filter((it) => it.action === "stop").map(({ id }) => id));
  const pinOf = ({ task }: Eviction["places"][number]): string | undefined => {
    if (instancesWithVolumes.some((id) => task.id.startsWith(id)))
      return "pinned by its persistent volume";
    return pinned.has(serviceOf(task) ?? "") ? "pinned to this machine" : undefined;
  };
  const frameworks = new Set(places.map(({ task }) => task.framework.id)).size;
  const stuck = places.filter(pinOf).length;
  const homeless = places.filter((it) => !it.agent && !pinOf(it)).length;
  const movable = stuck > 0 ? "the rest" : count === 1 ? "it" : "all of them";
  const room =
    homeless > 0 ? `no capacity for ${formatCount(homeless, "task")}` : `capacity for ${movable}`;
  const isWhole = places.length === count;
  return (
    <div>
      <p class={homeless + stuck > 0 ? "warning" : ""}>
        <strong>
          This stops {formatCount(count, "task")} from {isWhole ? "" : "at least "}
          {formatCount(frameworks, "framework")}.
        </strong>{" "}
        {!isWhole && `Showing the first ${formatNumber(places.length)}. `}
        {stuck > 0 && `${formatCount(stuck, "task")} cannot move. `}
        {stuck < places.length && `Other machines have ${room}.`}
      </p>
      <div class="eviction-tasks">
        <Table
          label="Tasks that would stop"
          rows={places}
          keyOf={({ task }) => taskLink(task)}
          columns={[
            {
              head: "Task",
              kind: "name",
              cell: ({ task }) => <a href={taskLink(task)}>{taskName(task)}</a>,
            },
            { head: "Framework", kind: "text", cell: ({ task }) => frameworkTitle(task.framework) },
            { head: "Requests", cell: ({ task }) => formatAmounts(task.resources) },
            {
              head: "Can move",
              cell: (place) =>
                place.agent && !pinOf(place) ? (
                  `to ${place.agent.hostname}`
                ) : (
                  <State state="FAILED" word={pinOf(place) ?? "no capacity"} />
                ),
            },
          ]}
        />
      </div>
      <p>
        <small>
          Each task's framework (its scheduler) decides whether to restart it. This estimate
          considers free resources and reservations, but not ports, quotas, placement constraints or
          the volumes of third-party frameworks.
        </small>
      </p>
    </div>
  );
}
