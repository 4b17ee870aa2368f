/** Changes a team's settings. Save waits for the plan, and can be undone. */
import { useState } from "hono/jsx/dom";
import type { Team, TeamPlan, TeamSettings } from "../../../sdk/teams.ts";
import { teamAmountsText } from "../../../sdk/views/team.ts";
import { operator } from "../../client/operator.ts";
import { errorOf } from "../../client/read.ts";
import { Field } from "../../parts/field.tsx";
import { Problem } from "../../parts/loaded.tsx";
import { Section } from "../../parts/page.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { useTrial } from "../../parts/what-if.tsx";
import { changesTo, parseTeamDraft, type TeamDraft, teamDraft } from "../../text/team-draft.ts";

const AMOUNTS = "none; example: cpus=2 mem=4GB";
/** Each has its label, the text of the empty field, and what the setting does. */
const FIELDS: readonly (readonly [keyof TeamDraft, string, string, string])[] = [
  [
    "weight",
    "Weight",
    "1",
    "Teams that wait divide what the others leave, in the ratio of their weights.",
  ],
  [
    "guarantee",
    "Guarantee",
    AMOUNTS,
    "The team can always get this much, whatever its fair share.",
  ],
  ["limit", "Limit", AMOUNTS, "The most that the team may use."],
  ["personLimit", "Limit per person", AMOUNTS, "The most that one person's runs may use."],
  ["priority", "Priority", "0", "Higher goes first, and preempts lower preemptible teams."],
];
const NOTICE = "30s";

export function Settings({ team }: { readonly team: Team }) {
  const { name, settings } = team;
  const [outcome, setOutcome] = useState<{ error?: Error; back?: TeamSettings }>({});
  const { error, back } = outcome;
  const save = (to: TeamSettings, force: boolean): Promise<void> =>
    operator.teams.set(name, changesTo(to, settings), { force }).then(
      () => setOutcome({ back: to === back ? undefined : settings }),
      (thrown: unknown) => setOutcome({ error: errorOf(thrown) }),
    );
  return (
    <Section title="Settings">
      <Form key={JSON.stringify(settings)} team={team} onSave={save} />
      <div role="status">
        {error && <Problem error={error} lead="Not saved." />}
        {back && JSON.stringify(back) !== JSON.stringify(settings) && (
          <p>
            Saved.{" "}
            <button type="button" class="link" onClick={() => save(back, true)}>
              Undo
            </button>
          </p>
        )}
      </div>
    </Section>
  );
}

interface FormProps {
  readonly team: Team;
  onSave(to: TeamSettings, force: boolean): void;
}

function Form({ team: { name, settings }, onSave }: FormProps) {
  const [typed, setTyped] = useState(teamDraft(settings));
  const [lends, setLends] = useState(settings.lends);
  const [isPreemptible, setPreemptible] = useState(settings.noticeSeconds !== null);
  const [force, setForce] = useState(false);
  const draft = { ...typed, notice: isPreemptible ? typed.notice.trim() || NOTICE : "" };
  const setField = (key: keyof TeamDraft) => (text: string) =>
    setTyped((old) => ({ ...old, [key]: text }));
  const wanted = parseTeamDraft(draft, { lends });
  const isEdited = JSON.stringify(draft) !== JSON.stringify(teamDraft(settings));
  const changes =
    wanted.ok && (isEdited || lends !== settings.lends) ? changesTo(wanted.value, settings) : null;
  const { data: plan, error, isCurrent } = useTrial(changes, (it) => operator.teams.plan(name, it));
  const submit = (event: Event): void => {
    event.preventDefault();
    if (wanted.ok) onSave(wanted.value, force);
  };
  // Only top-level teams have a quota.
  const hasQuota = !name.includes("/") && name !== "*";
  const fields = FIELDS.filter(([key]) => hasQuota || (key !== "guarantee" && key !== "limit"));
  return (
    <form class="team-settings" onSubmit={submit}>
      <div class="fields">
        {fields.map(([key, label, hint, help]) => (
          <div key={key}>
            <Field {...{ label, hint, initial: draft[key] }} onText={setField(key)} />
            <small>{help}</small>
          </div>
        ))}
      </div>
      <label>
        <input
          type="checkbox"
          checked={isPreemptible}
          onChange={() => setPreemptible(!isPreemptible)}
        />{" "}
        Preemptible: waiting work may stop the team's tasks
      </label>
      <div class="notice-field" hidden={!isPreemptible}>
        <Field
          label="Preemption notice"
          hint={NOTICE}
          initial={typed.notice}
          onText={setField("notice")}
        />
      </div>
      <label hidden={draft.guarantee.trim() === ""}>
        <input type="checkbox" checked={lends} onChange={() => setLends(!lends)} /> Lend the unused
        guarantee to preemptible teams
      </label>
      <div aria-live="polite" class={isCurrent ? "" : "muted"}>
        {!wanted.ok && <p class="warning">{wanted.error}</p>}
        {changes && error && <Problem error={error} lead="Cannot be saved." />}
        {changes && plan && <Plan {...plan} />}
      </div>
      <div class="controls">
        <button type="submit" class="primary" disabled={!isCurrent || !plan?.changes.length}>
          Save
        </button>
        <label hidden={!plan?.changes.some(({ setting }) => /^(Guarantee|Limit)$/.test(setting))}>
          <input type="checkbox" onChange={() => setForce(!force)} /> Force: allow a limit below the
          team's use, or guarantees above the cluster's capacity
        </label>
      </div>
    </form>
  );
}

type Change = TeamPlan["changes"][number];

const PLAN_COLUMNS: readonly Column<Change>[] = [
  { head: "What changes", kind: "name", cell: ({ setting }) => setting },
  { head: "Now", cell: ({ before }) => before },
  { head: "After saving", cell: ({ after }) => after },
];

function Plan({ changes, fairShares, warnings }: TeamPlan) {
  const shares = (fairShares ?? []).map(({ team, before, after }) => ({
    setting: `Fair share of ${team}`,
    before: teamAmountsText(before),
    after: teamAmountsText(after),
  }));
  const rows = [...changes, ...shares];
  return (
    <div class="team-numbers">
      <h3>Preview</h3>
      <Table label="Preview" columns={PLAN_COLUMNS} rows={rows} keyOf={({ setting }) => setting} />
      <p class="muted">
        {fairShares &&
          (shares.length === 0
            ? "No team's fair share changes now."
            : "A guarantee applies even if it is above the fair share.")}
      </p>
      {warnings.map((warning) => (
        <p class="warning">{warning}</p>
      ))}
    </div>
  );
}
