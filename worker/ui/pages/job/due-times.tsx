/** The next due times of a schedule, in its own zone. */
import "./job.css";
import type { SchedulePreview } from "../../../protocol/jobs/job.ts";
import { Time } from "../../parts/time.tsx";

export function DueTimes({ next, warnings }: SchedulePreview) {
  return (
    <div>
      <ol class="job-times" aria-label="Next scheduled times">
        {next.map(({ time, local, clockChange }) => (
          <li key={time}>
            <code>{local}</code> <Time at={time} />
            {clockChange && <p class="warning">{clockChange}</p>}
          </li>
        ))}
      </ol>
      <div>
        {warnings.map((sentence) => (
          <p key={sentence} class="warning">
            {sentence}
          </p>
        ))}
      </div>
    </div>
  );
}
