import { firstLine } from "../../../../worker/std/first-line.ts";
import { formatNumber, formatSpan } from "../../../../worker/std/readable.ts";
import { defineList } from "../../toolkit/list/list-command.ts";
import { printListing } from "../../toolkit/list/listing.ts";
import { warn } from "../../toolkit/terminal/print.ts";

const RUNS_SHOWN = 1_000;

export const runsQueue = defineList({
  name: "runs queue",
  changedBy: ["run", "task"],
  summary: "Show the waiting runs of each team in order, with the reason and expected start",
  description: `Within a team, runs start by priority, then by each person's use, and then by age. START is the
latest time at which the next instance starts. It is known only if the cluster holds resources for
the run, every task that the run waits for has a time limit, and no other work can go first.`,
  flags: { role: { kind: "text", placeholder: "TEAM", help: "show only this team's queue" } },
  examples: ["rimrock runs queue", "rimrock runs queue --team bio --watch"],
  run: async ({ role }, context) => {
    const { runs, count } = await context.operator.runs.queue({ role, limit: RUNS_SHOWN });
    if (count > runs.length) {
      const part = `${formatNumber(runs.length)} of ${formatNumber(count)}`;
      warn(context, `showing the first ${part} waiting runs; use --team to see one team's queue`);
    }
    const nowMs = context.operator.clock.now();
    return printListing(context, {
      items: runs,
      columns: {
        ID: ({ id }) => id,
        TEAM: (run) => run.role,
        PLACE: ({ place }) => String(place),
        PRIORITY: ({ priority = 0 }) => String(priority),
        WAITING: ({ counts }) => formatNumber(counts.WAITING),
        START: ({ expectedStart }) =>
          expectedStart ? startText(Date.parse(expectedStart) - nowMs) : "-",
        REASON: ({ reason }) => firstLine(reason),
      },
      wide: { OWNER: ({ owner = "-" }) => owner, CREATED: ({ created }) => created },
      empty: role === undefined ? "no runs are waiting" : `no runs are waiting in the team ${role}`,
    });
  },
});

function startText(leftMs: number): string {
  const seconds = Math.ceil(leftMs / 1_000);
  return seconds > 0 ? `within ${formatSpan(seconds * 1_000)}` : "now";
}
