/** Edits one role. Save waits for the preview, and can be undone. */
import { useState } from "hono/jsx/dom";
import type { Amounts } from "../../../protocol/records/records.ts";
import { err, ok, type Result } from "../../../std/result.ts";
import { call, send } from "../../client/api.ts";
import { pageLink } from "../../client/links.ts";
import { errorOf } from "../../client/read.ts";
import { Field } from "../../parts/field.tsx";
import { Problem } from "../../parts/loaded.tsx";
import { Section } from "../../parts/page.tsx";
import { Consequence, useWhatIf } from "../../parts/what-if.tsx";
import { amountWords, differences, parseAmounts, type Settings } from "../../text/roles.ts";

type Texts = Readonly<Record<"Guarantee" | "Limit" | "Weight" | "Priority", string>>;

export function Editor({ present }: { readonly present: Settings }) {
  const [outcome, setOutcome] = useState<{ error?: Error; back?: Settings | undefined }>({});
  const { error, back } = outcome;
  const change = (to: Settings, force: boolean): Promise<void> =>
    save(differences(present, to), { force, lends: to.lends }).then(
      () => setOutcome({ back: to === back ? undefined : present }),
      (thrown: unknown) => setOutcome({ error: errorOf(thrown) }),
    );
  return (
    <div>
      <Section title={`Edit ${present.role}`} aside={<a href={pageLink("roles")}>Close</a>}>
        <Form key={JSON.stringify(present)} present={present} onSave={change} />
        <div role="status">
          {error && <Problem error={error} lead="Not saved." />}
          {back && JSON.stringify(back) !== JSON.stringify(present) && (
            <p>
              Saved.{" "}
              <button type="button" class="link" onClick={() => change(back, true)}>
                Undo
              </button>
            </p>
          )}
        </div>
      </Section>
    </div>
  );
}

function Form({
  present,
  onSave,
}: {
  readonly present: Settings;
  onSave(to: Settings, force: boolean): void;
}) {
  const { role, quota, weight, priority } = present;
  const [texts, setTexts] = useState<Texts>({
    Guarantee: amountWords(quota.guarantees).join(" "),
    Limit: amountWords(quota.limits).join(" "),
    Weight: String(weight),
    Priority: String(priority),
  });
  const [force, setForce] = useState(false);
  const wanted = settingsIn(present, texts);
  const question =
    wanted.ok && JSON.stringify(wanted.value) !== JSON.stringify(present)
      ? differences(present, wanted.value)
      : null;
  const trial = useWhatIf(question);
  const submit = (event: Event): void => {
    event.preventDefault();
    if (wanted.ok) onSave(wanted.value, force);
  };
  // Only top-level roles have a quota.
  const fields = Object.entries(texts).slice(role.includes("/") || role === "*" ? 2 : 0);
  return (
    <form onSubmit={submit}>
      <div class="fields">
        {fields.map(([label, initial]) => (
          <Field
            key={label}
            label={label}
            initial={initial}
            hint={/^[GL]/.test(label) ? "none; example: cpus=2 mem=4GB" : ""}
            onText={(text) => setTexts((old) => ({ ...old, [label]: text }))}
          />
        ))}
      </div>
      <div>{wanted.ok ? <Consequence trial={trial} /> : <p class="warning">{wanted.error}</p>}</div>
      <div class="controls">
        <button type="submit" class="primary" disabled={!question || !trial.isCurrent}>
          Save
        </button>
        <label hidden={!question?.quotas.length}>
          <input type="checkbox" onChange={() => setForce(!force)} /> Force: allow a limit below the
          current allocation, or guarantees above the cluster's capacity
        </label>
      </div>
    </form>
  );
}

function settingsIn({ role, lends }: Settings, texts: Texts): Result<Settings, string> {
  const [guarantees, limits] = [parseAmounts(texts.Guarantee), parseAmounts(texts.Limit)];
  const [weight, priority] = [Number(texts.Weight), Number(texts.Priority)];
  if (!guarantees.ok) return guarantees;
  if (!limits.ok) return limits;
  if (!(weight > 0 && Number.isFinite(weight)))
    return err("Weight must be a number greater than 0.");
  if (!Number.isInteger(priority)) return err("Priority must be an integer.");
  return ok({
    role,
    quota: { guarantees: guarantees.value, limits: limits.value },
    weight,
    priority,
    lends,
  });
}

/** The quota goes first: it is the likeliest to be refused. */
async function save(
  { quotas, weights, priorities }: ReturnType<typeof differences>,
  { force, lends }: { readonly force: boolean; readonly lends: boolean },
): Promise<void> {
  const scalars = (amounts: Amounts) =>
    Object.fromEntries(Object.entries(amounts).map(([name, value]) => [name, { value }]));
  const quota_configs = quotas.map(({ role, guarantees, limits }) => ({
    role,
    guarantees: scalars(guarantees),
    limits: scalars(limits),
    rimrock_lend: lends && Object.keys(guarantees).length > 0,
  }));
  if (quotas.length > 0)
    await call({ type: "UPDATE_QUOTA", update_quota: { force, quota_configs } });
  if (weights.length > 0) await send("PUT /weights", {}, weights);
  if (priorities.length > 0) await send("PUT /priorities", {}, { priorities });
}
