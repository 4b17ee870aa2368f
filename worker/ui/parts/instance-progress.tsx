/** How far the instances of an array, a gang or a job's run have come. */

import "./instance-progress.css";
import type { ProgressPart } from "../../sdk/views/states.ts";
import { formatNumber } from "../../std/readable.ts";
import { Progress } from "./progress.tsx";
import { State } from "./state.tsx";

interface Props {
  readonly parts: readonly ProgressPart[];
}

function totalsOf(parts: readonly ProgressPart[]) {
  const sum = (some: readonly ProgressPart[]) => some.reduce((all, { count }) => all + count, 0);
  const ended = sum(parts.filter(({ mark }) => mark !== "running" && mark !== "idle"));
  return { ended, all: sum(parts), failed: sum(parts.filter(({ mark }) => mark === "failed")) };
}

/** For a panel. */
export function InstanceProgress({ parts }: Props) {
  const { ended, all } = totalsOf(parts);
  const percent = Math.floor((100 * ended) / all);
  return (
    <div class="instance-progress">
      <Progress label="Instances" parts={parts} />
      <p>
        {parts
          .filter(({ count }) => count > 0)
          .map(({ mark, count, label }) => (
            <State key={label} state={label} mark={mark} word={`${formatNumber(count)} ${label}`} />
          ))}
        <span class="muted">{`${formatNumber(ended)} of ${formatNumber(all)} done (${percent}%)`}</span>
      </p>
    </div>
  );
}

/** For a row of a table. */
export function ProgressCell({ parts }: Props) {
  const { ended, all, failed } = totalsOf(parts);
  return (
    <span class="progress-cell">
      <Progress label="Instances" parts={parts} />
      <span>{`${formatNumber(ended)}/${formatNumber(all)}`}</span>
      <strong>{failed > 0 && `${formatNumber(failed)} failed`}</strong>
    </span>
  );
}
