/** A team's three numbers, which the master computes, and the chart of use over time. */
import "./teams.css";
import { type Team, teamOf } from "../../../sdk/teams.ts";
import { get } from "../../client/api.ts";
import { useParameters } from "../../client/location.ts";
import { operator } from "../../client/operator.ts";
import { type Read, useRead } from "../../client/read.ts";
import { Section } from "../../parts/page.tsx";
import { RoleChart } from "../../parts/role-chart.tsx";
import { Tabs } from "../../parts/tabs.tsx";
import { resourceTitle } from "../../text/chart.ts";

export const NUMBERS = [
  ["Uses", "uses"],
  ["Fair share", "fairShare"],
  ["Waits for", "waitsFor"],
] as const;

const RANGES = { "": "Hour", "1d": "Day", "7d": "Week", "30d": "Month" };
const EVENTS = ["task", "agent", "framework", "claim", "quota", "weight", "priority"];

export function useTeams(): Read<readonly Team[]> {
  // No event reports that waiting work has grown or shrunk.
  return useRead(() => operator.teams.list(), {
    on: { types: [...EVENTS, "preemptible", "audit"] },
    everyMs: 15_000,
  });
}

/** A team without work or settings. */
export function blankTeam(name: string): Team {
  return teamOf({ name, weight: 1 });
}

export function NumbersNote() {
  return (
    <div class="muted">
      <p>
        <strong>Uses</strong> is what is allocated or reserved for a team, not its measured load.
      </p>
      <p>
        <strong>Fair share</strong>: a team with nothing to start keeps what it uses, and the teams
        that wait divide the rest by weight, up to their limits. A guarantee applies even if it is
        above the fair share.
      </p>
    </div>
  );
}

/** Without a `team`, all teams against the cluster's capacity. */
export function UseChart({ team }: { readonly team?: Team }) {
  const parameters = useParameters();
  const resource = parameters.get("resource") || "cpus";
  const now = useRead(() => get("GET /series/resources", { since: "1m" }), {
    on: { types: ["agent"] },
  });
  const tabs = Object.fromEntries(
    ["cpus", ...Object.keys(now.data?.resources ?? {})]
      .filter((name) => name !== "ports")
      .map((name) => [name, resourceTitle(name)]),
  );
  return (
    <Section
      title="Allocated to tasks"
      aside={<Tabs label="Range" parameter="range" tabs={RANGES} />}
    >
      <Tabs label="Resource" parameter="resource" tabs={tabs} chosen={resource} />
      <RoleChart
        resource={resource}
        range={parameters.get("range") ?? undefined}
        role={team?.name}
        guarantee={team?.settings.guarantee[resource]}
        limit={team?.settings.limit[resource]}
        height={150}
        hidesLatest
      />
    </Section>
  );
}
