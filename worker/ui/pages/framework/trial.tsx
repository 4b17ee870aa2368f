/** Would this framework's tasks start, as things are or under another limit? */
import type { ListedFramework } from "../../../protocol/records/lists.ts";
import { topRole } from "../../../resources/roles.ts";
import { setParameters, useParameters } from "../../client/location.ts";
import { Field } from "../../parts/field.tsx";
import { Consequence, useWhatIf } from "../../parts/what-if.tsx";
import { amountWords, parseAmounts } from "../../text/roles.ts";

export function Trial({
  framework: {
    id,
    roles: [role = "*"],
  },
}: {
  readonly framework: ListedFramework;
}) {
  const parameters = useParameters();
  const [each = "", count = "", limits = ""] = ["each", "count", "limits"].map(
    (name) => parameters.get(name) ?? "",
  );
  const [wanted, limited] = [parseAmounts(each), parseAmounts(limits)];
  const question =
    wanted.ok && limited.ok && (each || limits)
      ? {
          tasks: each
            ? [
                {
                  framework: id,
                  role,
                  count: Number(count || 1),
                  resources: amountWords(wanted.value).join(";").replaceAll("=", ":"),
                },
              ]
            : [],
          quotas: limits ? [{ role: topRole(role), limits: limited.value }] : [],
        }
      : null;
  const trial = useWhatIf(question);
  const mistake = [wanted, limited].find((parsed) => !parsed.ok)?.error;
  return (
    <div>
      <div class="fields">
        <Field
          label="Task size"
          initial={each}
          hint="cpus=1 mem=1GB"
          onText={(text) => setParameters({ each: text })}
        />
        <Field
          label="Count"
          initial={count}
          hint="1"
          onText={(text) => setParameters({ count: text.replace(/\D/g, "") })}
        />
        {role !== "*" && (
          <Field
            label="Quota limit"
            initial={limits}
            hint="cpus=8"
            onText={(text) => setParameters({ limits: text })}
          />
        )}
      </div>
      <p class="muted">{mistake ?? "This is a simulation: nothing in the cluster changes."}</p>
      <Consequence trial={trial} />
    </div>
  );
}
