import type { UsageParameters } from "../../../../worker/protocol/http/records.ts";
import { historySources } from "../../../../worker/protocol/records/history.ts";
import { timeOf } from "../../../../worker/protocol/records/records.ts";
import { type UsageDimension, usageDimensions } from "../../../../worker/protocol/records/usage.ts";
import {
  USAGE_PAGE_MAX,
  type UsageReport,
} from "../../../../worker/protocol/records/usage-report.ts";
import { MOMENT_FORM, parseMomentMs } from "../../../../worker/std/moment.ts";
import { type CommandContext, failUsage } from "../../toolkit/command.ts";
import { csvText } from "../../toolkit/csv.ts";
import { defineList } from "../../toolkit/list/list-command.ts";
import { printListing } from "../../toolkit/list/listing.ts";
import { printJson, warn } from "../../toolkit/print.ts";
import { usageColumns, usageCsv, usageLines } from "./table.ts";

export const usage = defineList({
  name: "usage",
  changedBy: ["usage"],
  summary: "Sum the resource-hours of roles, frameworks or agents, and what they cost",
  description: `Shows what tasks and executors were allocated, and what agents measured as used, up to this
moment. The range is widened to whole hours; days are those of UTC. Memory and disk are in
gigabyte-hours. --csv also has what was offered; --json has resource-seconds and megabytes.
With RIMROCK_PRICES set on the master, each line has the cost of what was allocated.`,
  flags: {
    by: {
      kind: "texts",
      placeholder: "WHAT",
      help: `group by ${usageDimensions.join(", ")}; commas separate several (default: role)`,
    },
    since: {
      kind: "text",
      placeholder: "TIME",
      help: "an age like 7d, or a date (default: all that is kept)",
    },
    until: { kind: "text", placeholder: "TIME", help: "the end of the range (default: now)" },
    role: { kind: "text", placeholder: "ROLE", help: "only this role and those below it" },
    framework: { kind: "text", placeholder: "NAME", help: "only this framework, by name or id" },
    agent: { kind: "text", placeholder: "NAME", help: "only this agent, by host name or id" },
    source: {
      kind: "text",
      placeholder: "SOURCE",
      choices: historySources,
      help: "where to read (default: the database, if there is one)",
    },
    csv: { kind: "switch", help: "print CSV" },
  },
  examples: [
    "rimrock usage --by role --since 7d --csv",
    "rimrock usage --by day,framework --role web",
    "rimrock usage --since 2026-03-01 --until 2026-04-01",
  ],
  run: async ({ csv, role, framework, agent, source, ...flags }, context) => {
    if (csv && context.json) failUsage("give --csv or --json, not both");
    const by = dimensionsIn(flags.by);
    const [since, until] = [fixedTime("since", flags.since), fixedTime("until", flags.until)];
    const report = await wholeReport(context, { by, since, until, role, framework, agent, source });
    if (report.incomplete)
      warn(context, "some usage is missing: the database has not caught up yet");
    if (context.json) return printJson(context, report);
    const { reaches_back_to: oldest = "" } = report;
    if ((since ?? "") < oldest) warn(context, `usage reaches back to ${oldest}`);
    if (!csv) {
      const items = report.usage.length > 0 ? usageLines(report) : [];
      return printListing(context, {
        items,
        columns: usageColumns(report, by),
        empty: "no usage matches",
      });
    }
    context.terminal.out(csvText(usageCsv(report, by)));
    return 0;
  },
});

function dimensionsIn(given: readonly string[]): readonly UsageDimension[] {
  const names = new Set(given.flatMap((text) => text.split(",")).map((name) => name.trim()));
  if (names.size === 0) return ["role"];
  return [...names].map(
    (name) =>
      usageDimensions.find((known) => known === name) ??
      failUsage(`--by takes ${usageDimensions.join(", ")}, not '${name}'`),
  );
}

/** An age would move from page to page. */
function fixedTime(flag: string, text: string | undefined): string | undefined {
  if (text === undefined) return undefined;
  return timeOf(
    parseMomentMs(text, Date.now()) ?? failUsage(`--${flag} is '${text}'; give ${MOMENT_FORM}`),
  );
}

async function wholeReport(
  { operator }: CommandContext,
  parameters: UsageParameters,
): Promise<UsageReport> {
  let groups: UsageReport["usage"] = [];
  for (let cursor: string | undefined; ; ) {
    const page = await operator.records.usage({ ...parameters, limit: USAGE_PAGE_MAX, cursor });
    groups = groups.concat(page.usage);
    cursor = page.next;
    if (cursor === undefined) return { ...page, usage: groups };
  }
}
