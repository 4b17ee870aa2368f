/** Who uses the cluster, what each team's fair share is, and who waits. */

import { Users } from "lucide";
import type { Team } from "../../../sdk/teams.ts";
import { teamAmountsText, teamSettingRows } from "../../../sdk/views/team.ts";
import { teamLabel } from "../../../std/first-line.ts";
import { formatSpan } from "../../../std/readable.ts";
import { get } from "../../client/api.ts";
import { teamLink } from "../../client/links.ts";
import { navigate, useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { Confirm, openDialog } from "../../parts/dialog.tsx";
import { Field } from "../../parts/field.tsx";
import { Loaded, ReadProblem } from "../../parts/loaded.tsx";
import { Empty, Page, Section } from "../../parts/page.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Tabs } from "../../parts/tabs.tsx";
import { HeldRoom } from "./held-room.tsx";
import { blankTeam, NUMBERS, NumbersNote, UseChart, useTeams } from "./numbers.tsx";
import { Preemptions } from "./preemptions.tsx";
import { Waiting } from "./waiting.tsx";

const TABS = { "": "Summary", waiting: "Waiting work", preemptions: "Preemptions" };

const ORDERS: Readonly<Record<string, string>> = {
  drf: "the team that uses the least for its weight",
  priority: "the team with the highest priority",
  random: "a random team, by weight",
};

export const columns: readonly Column<Team>[] = [
  {
    head: "Team",
    kind: "name",
    cell: ({ name }) => <a href={teamLink(name)}>{teamLabel(name)}</a>,
  },
  ...NUMBERS.map(
    ([head, key]): Column<Team> => ({ head, cell: (team) => teamAmountsText(team[key]) }),
  ),
  { head: "Weight", kind: "number", cell: ({ settings }) => settings.weight },
  {
    head: "Other settings",
    kind: "text",
    cell: ({ name, settings }) =>
      Object.entries(teamSettingRows)
        .filter(([label]) => label !== "Weight")
        .filter(([, text]) => text(settings) !== text(blankTeam(name).settings))
        .map(([label, text]) => <div class="muted">{`${label}: ${text(settings)}`}</div>),
  },
];

export function TeamsPage() {
  const tab = useParameters().get("tab") ?? "";
  return (
    <Page
      title="Teams"
      summary="Every service, job and run belongs to a team. Open a team to see why its work waits, or to give it more."
      command={["team", "list"]}
      actions={[{ label: "New team…", title: "Set up a team", keys: ["n"], run: askName }]}
    >
      <Tabs label="Views of the teams" parameter="tab" tabs={TABS} />
      <div key={`view ${tab}`}>
        {tab === "waiting" ? <AllWaiting /> : tab === "preemptions" ? <Preemptions /> : <Summary />}
      </div>
    </Page>
  );
}

function Summary() {
  const show = (teams: readonly Team[]) =>
    teams.length > 0 ? (
      <Section title="Use and fair share">
        <div class="team-numbers">
          <Table label="Teams" columns={columns} rows={teams} keyOf={({ name }) => name} />
        </div>
        <NumbersNote />
      </Section>
    ) : (
      <Empty icon={Users} title="No teams">
        A team appears when it has work, or when you change its settings.
      </Empty>
    );
  return (
    <div>
      <Loaded read={useTeams()} what="the teams" show={show} />
      <UseChart />
    </div>
  );
}

function AllWaiting() {
  const read = useRead(() => get("GET /policy", {}), { on: { types: ["audit"] } });
  const { policy: name = "", half_life_seconds: halfLife } = read.data ?? {};
  return (
    <div>
      <Waiting />
      <HeldRoom />
      <Section title="Who goes first">
        <ReadProblem read={read} what="the policy" />
        <p>
          Work within a guarantee goes first, then higher priorities, then teams that reclaim their
          fair share. {name && `The policy "${name}" orders the rest`}
          {name && (ORDERS[name] ? `: ${ORDERS[name]} goes first.` : ".")}
          {halfLife ? ` Past use counts, with a half-life of ${formatSpan(halfLife * 1_000)}.` : ""}
        </p>
      </Section>
    </div>
  );
}

function askName(): void {
  const typed = { name: "" };
  const act = async (): Promise<string> => {
    if (typed.name === "") throw new Error("Enter the team's name.");
    navigate(teamLink(typed.name, { tab: "settings" }));
    return "";
  };
  const onText = (text: string): void => void Object.assign(typed, { name: text.trim() });
  openDialog(
    "Set up a team",
    <Confirm label="Continue" act={act}>
      <Field label="Name" hint="eng, or the subteam eng/web" onText={onText} />
    </Confirm>,
  );
}
