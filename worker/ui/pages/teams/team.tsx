/** One team: its three numbers, its waiting work, its people and its settings. */

import { Users } from "lucide";
import type { Team } from "../../../sdk/teams.ts";
import { type TeamAmounts, teamSettingRows } from "../../../sdk/views/team.ts";
import { RESERVING_ROLE } from "../../../std/first-line.ts";
import { formatAmount } from "../../../std/readable.ts";
import { pageLink, teamLink } from "../../client/links.ts";
import { navigate, useParameters } from "../../client/location.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Page, Section } from "../../parts/page.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Tabs } from "../../parts/tabs.tsx";
import { resourceTitle } from "../../text/chart.ts";
import { openNewToken } from "../tokens/tokens.tsx";
import { blankTeam, NUMBERS, NumbersNote, UseChart, useTeams } from "./numbers.tsx";
import { People } from "./people.tsx";
import { Settings } from "./settings.tsx";
import { Waiting } from "./waiting.tsx";

type Resource = keyof TeamAmounts;

const DEFAULTS: ReadonlyMap<string, string> = new Map([
  ["*", "Work that names no team belongs to this one."],
  [
    RESERVING_ROLE,
    "The default team of sets, and of services with volumes or on the private network.",
  ],
]);

export function TeamPage({ ids }: { readonly ids: readonly string[] }) {
  const name = ids.join("/");
  const read = useTeams();
  const team = read.data?.find((it) => it.name === name);
  const isSettings = useParameters().get("tab") === "settings";
  const edit = (): void => navigate(teamLink(name, { tab: "settings" }));
  const settings = Object.entries(teamSettingRows).map(([label, text]) => [
    label,
    team && text(team.settings),
  ]);
  const show = () => (
    <div key={`settings ${isSettings}`}>
      {isSettings ? (
        <Settings team={team ?? blankTeam(name)} />
      ) : (
        <Summary name={name} team={team} />
      )}
    </div>
  );
  return (
    <Page
      title={name}
      summary={DEFAULTS.get(name)}
      properties={Object.fromEntries(settings)}
      command={["team", "show", name]}
      actions={[
        {
          label: "Change settings",
          title: `Change the settings of ${name}`,
          keys: ["e"],
          run: edit,
        },
        { label: "Give access…", title: `Give access to ${name}`, run: () => openNewToken(name) },
      ]}
    >
      <Tabs label="Team views" parameter="tab" tabs={{ "": "Summary", settings: "Settings" }} />
      <Loaded read={read} what="the team" show={show} />
    </Page>
  );
}

function Summary({ name, team }: { readonly name: string; readonly team: Team | undefined }) {
  return (
    <div>
      <div class="columns">
        <div>
          {team ? (
            <Numbers team={team} />
          ) : (
            <Empty icon={Users} title="No numbers">
              This team has no work or settings of its own, or you may not view it.
            </Empty>
          )}
        </div>
        <People team={name} />
      </div>
      <Waiting role={name} />
      <UseChart team={team ?? blankTeam(name)} />
    </div>
  );
}

function Numbers({ team }: { readonly team: Team }) {
  const hasGpus = NUMBERS.some(([, key]) => team[key]?.gpus);
  const rows: readonly Resource[] = hasGpus ? ["cpus", "mem", "gpus"] : ["cpus", "mem"];
  const columns = numberColumns(team);
  const tasks = <a href={pageLink("tasks", { role: team.name, state: "live" })}>Its tasks</a>;
  return (
    <Section title="Use and fair share" aside={tasks}>
      <Table label="Use and fair share" columns={columns} rows={rows} keyOf={(it) => it} />
      <NumbersNote />
    </Section>
  );
}

export function numberColumns(team: Team): readonly Column<Resource>[] {
  return [
    { head: "Resource", kind: "name", cell: resourceTitle },
    ...NUMBERS.map(
      ([head, key]): Column<Resource> => ({
        head,
        kind: "number",
        cell: (resource) => (team[key] ? formatAmount(resource, team[key][resource]) : "unknown"),
      }),
    ),
  ];
}
