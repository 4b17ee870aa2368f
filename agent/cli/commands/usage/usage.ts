import type { UsageParameters } from "../../../../worker/protocol/http/records.ts";
import { historySources } from "../../../../worker/protocol/records/history.ts";
import { timeOf } from "../../../../worker/protocol/records/records.ts";
import { type UsageDimension, usageDimensions } from "../../../../worker/protocol/records/usage.ts";
import {
  USAGE_PAGE_MAX,
  type UsageReport,
} from "../../../../worker/protocol/records/usage-report.ts";
import type { ServiceFilter } from "../../../../worker/sdk/idle-services.ts";
import { oversizedServices, peakText, suggestionText } from "../../../../worker/sdk/size-advice.ts";
import { MOMENT_FORM, parseMomentMs } from "../../../../worker/std/moment.ts";
import { type CommandContext, failUsage } from "../../toolkit/command.ts";
import { defineList } from "../../toolkit/list/list-command.ts";
import { printListing } from "../../toolkit/list/listing.ts";
import { csvText } from "../../toolkit/terminal/csv.ts";
import { alignColumns, printable, printJson, warn } from "../../toolkit/terminal/print.ts";
import { usageColumns, usageCsv, usageLines } from "./table.ts";

/** The API, JSON and CSV call a team a role. */
const DIMENSIONS = usageDimensions.map((it) => (it === "role" ? "team" : it)).join(", ");

export const usage = defineList({
  name: "usage",
  changedBy: ["usage"],
  summary: "Report resource usage and cost by team, user, framework or agent",
  description: `Shows the resources allocated to tasks and executors, and their measured usage (the USED
columns), in CPU-hours, GB-hours and GPU-hours. The time range is rounded outward to whole
hours, and days are in UTC. A user is the identity that saved a service, job or run, or that of
a framework. If RIMROCK_PRICES is set on the master, each row also shows the cost of the
allocated resources.

A report that reaches to the present also lists running services that could request less, on
standard error, unless it has --framework.

--csv adds the resources that were offered to frameworks. --json reports seconds and MB instead
of hours and GB.`,
  flags: {
    by: {
      kind: "texts",
      placeholder: "FIELD,...",
      help: `sum by ${DIMENSIONS} (default: team)`,
    },
    since: {
      kind: "text",
      placeholder: "TIME",
      help: "start of the range: a date, or an age like 7d (default: all data)",
    },
    until: { kind: "text", placeholder: "TIME", help: "end of the range (default: now)" },
    role: { kind: "text", placeholder: "TEAM", help: "filter by team, including its subteams" },
    framework: { kind: "text", placeholder: "NAME", help: "filter by framework name or ID" },
    agent: { kind: "text", placeholder: "NAME", help: "filter by agent hostname or ID" },
    source: {
      kind: "text",
      placeholder: "SOURCE",
      choices: historySources,
      help: "data source (default: the database, if configured)",
    },
    csv: { kind: "switch", help: "print CSV" },
  },
  examples: [
    "rimrock usage --by team --since 7d --csv",
    "rimrock usage --by user --team physics",
    "rimrock usage --by day,framework --team web",
    "rimrock usage --since 2026-03-01 --until 2026-04-01",
  ],
  run: async ({ csv, role, framework, agent, source, ...flags }, context) => {
    if (csv && context.json) failUsage("use either --csv or --json, not both");
    const by = dimensionsIn(flags.by);
    const [since, until] = [fixedTime("since", flags.since), fixedTime("until", flags.until)];
    const report = await wholeReport(context, { by, since, until, role, framework, agent, source });
    if (report.incomplete)
      warn(
        context,
        "the report is incomplete: the history database has not received the latest usage yet",
      );
    if (context.json) return printJson(context, report);
    const { reaches_back_to: oldest = "" } = report;
    if ((since ?? "") < oldest) warn(context, `usage data goes back only to ${oldest}`);
    if (!csv) {
      const items = report.usage.length > 0 ? usageLines(report) : [];
      const code = await printListing(context, {
        items,
        columns: usageColumns(report, by),
        empty: "no usage data matches",
      });
      if ((until ?? framework) === undefined) await printOversized(context, { role, agent });
      return code;
    }
    context.terminal.out(csvText(usageCsv(report, by)));
    return 0;
  },
});

/** On standard error, since programs may read the table. */
async function printOversized(
  { operator: { records }, terminal }: CommandContext,
  filter: ServiceFilter,
): Promise<void> {
  const oversized = await oversizedServices((route, query) => records.read(route, query), filter);
  if (oversized.length === 0) return;
  const rows = oversized.map((it) =>
    [it.part ? `${it.service} (${it.part})` : it.service, peakText(it), suggestionText(it)].map(
      printable,
    ),
  );
  const lines = alignColumns([["SERVICE", "PEAK USE", "SUGGESTED SIZE"], ...rows]);
  terminal.err(`\nServices that could request less:\n${lines.join("\n")}\n`);
}

function dimensionsIn(given: readonly string[]): readonly UsageDimension[] {
  const names = new Set(given.flatMap((text) => text.split(",")).map((name) => name.trim()));
  if (names.size === 0) return ["role"];
  return [...names].map(
    (name) =>
      usageDimensions.find((known) => known === (name === "team" ? "role" : name)) ??
      failUsage(`--by must be one or more of ${DIMENSIONS}, not "${name}"`),
  );
}

/** An age would move from page to page. */
function fixedTime(flag: string, text: string | undefined): string | undefined {
  if (text === undefined) return undefined;
  return timeOf(
    parseMomentMs(text, Date.now()) ?? failUsage(`--${flag} must be ${MOMENT_FORM}, not "${text}"`),
  );
}

async function wholeReport(
  { operator }: CommandContext,
  parameters: UsageParameters,
): Promise<UsageReport> {
  let groups: UsageReport["usage"] = [];
  for (let cursor: string | undefined; ;) {
    const page = await operator.records.usage({ ...parameters, limit: USAGE_PAGE_MAX, cursor });
    groups = groups.concat(page.usage);
    cursor = page.next;
    if (cursor === undefined) return { ...page, usage: groups };
  }
}
