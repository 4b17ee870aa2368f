/** What can be done to a run. Each change asks first. */

import { interactiveCommand } from "../../../protocol/runs/interactive-run.ts";
import { retryText } from "../../../protocol/runs/run-text.ts";
import type { Run } from "../../../protocol/runs/runs.ts";
import { stateCounts } from "../../../sdk/views/states.ts";
import { send } from "../../client/api.ts";
import { NEW_RUN, runLink } from "../../client/links.ts";
import { navigate } from "../../client/location.ts";
import { Confirm, openDialog } from "../../parts/dialog.tsx";
import type { PageAction } from "../../parts/page.tsx";
import { isArray } from "../../text/runs.ts";
import { setDraft } from "./draft.ts";

export function actionsOf(run: Run, refresh: () => void): readonly PageAction[] {
  const { name, definition, ended } = run;
  // Only those who may change a run get its definition.
  if (definition === undefined) return [];
  const edit = () => {
    // Responses leave the parameters out. An empty list makes the cluster ask for them.
    setDraft(run.hasParameters ? { ...definition, each: [] } : definition);
    navigate(runLink(NEW_RUN));
  };
  const again = { label: "Run again…", title: `Run ${name} again`, run: edit };
  const kill = {
    label: "Kill…",
    title: `Kill ${name}`,
    keys: ["x"],
    isDestructive: true,
    run: () => confirmKill(run, refresh),
  };
  const retry = {
    label: isArray(run) ? "Retry failures…" : "Retry…",
    title: `Retry ${name}`,
    keys: ["R"],
    run: () => confirmRetry(run, refresh),
  };
  // Only a terminal can start an interactive run.
  if (interactiveCommand(definition)) return ended ? [] : [kill];
  if (!ended) return [again, kill];
  return run.counts.FINISHED < run.instances ? [retry, again] : [again];
}

function confirmKill(run: Run, refresh: () => void): void {
  const { id, name } = run;
  const act = async () => {
    await send("POST /runs/:id/kill", { id });
    refresh();
    return `Killing ${name}`;
  };
  openDialog(
    `Kill ${name}?`,
    <Confirm label="Kill the run" isDestructive command={["runs", "kill", id]} act={act}>
      <p>{`Instances: ${stateCounts(run.counts)}. Running instances are killed, and waiting instances will not start.`}</p>
    </Confirm>,
  );
}

function confirmRetry(run: Run, refresh: () => void): void {
  const { id, name } = run;
  const act = async () => {
    await send("POST /runs/:id/retry", { id });
    refresh();
    return `Retrying ${name}`;
  };
  openDialog(
    `Retry ${name}?`,
    <Confirm label="Retry" command={["runs", "retry", id]} act={act}>
      <p>{retryText(run)}</p>
    </Confirm>,
  );
}
