/** Who held what, what it cost, and how much of it tasks really took. */

import "./usage.css";
import { ChartColumn } from "lucide";
import type { Priced, UsageGroup, UsageMeasure } from "../../../protocol/records/usage.ts";
import type { UsageReport } from "../../../protocol/records/usage-report.ts";
import { asEntered } from "../../../sdk/paths.ts";
import { teamLabel } from "../../../std/first-line.ts";
import { formatNumber } from "../../../std/readable.ts";
import { get } from "../../client/api.ts";
import { agentLink, frameworkLink, teamLink } from "../../client/links.ts";
import { useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { Bar } from "../../parts/bar.tsx";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Page, Section } from "../../parts/page.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Tabs } from "../../parts/tabs.tsx";
import { Time } from "../../parts/time.tsx";
import { resourceNames } from "../../text/agent-verdict.ts";
import { resourceTitle } from "../../text/chart.ts";
import { frameworkTitle } from "../../text/task-verdict.ts";
import { UsageCharts } from "./charts.tsx";
import { Oversized } from "./oversized.tsx";

type Line = UsageGroup & Priced;

export function UsagePage() {
  const parameters = useParameters();
  const asked = { by: parameters.get("by") ?? "role", since: parameters.get("since") ?? "7d" };
  const read = useRead(() => get("GET /history/usage", { ...asked, by: asEntered(asked.by) }), {
    keys: [asked],
  });
  const { total, reaches_back_to } = read.data ?? {};
  const tabs = { "": "Team", user: "User", framework: "Framework", agent: "Machine", day: "Day" };
  return (
    <Page
      title="Usage"
      properties={
        total && {
          "CPU allocated": `${hours(total, "allocated", "cpus")} core-hours`,
          "CPU used": `${hours(total, "used", "cpus")} core-hours`,
          "Memory allocated": `${hours(total, "allocated", "mem")} GB-hours`,
          "Memory used": `${hours(total, "used", "mem")} GB-hours`,
          Cost: total.cost?.toFixed(2),
          "Records start": <Time at={reaches_back_to} />,
          Updated: <Time at={read.readMs} />,
        }
      }
      command={[
        "usage",
        ...(asked.by === "role" ? [] : ["--by", asked.by]),
        "--since",
        asked.since,
        "--csv",
      ]}
    >
      <Tabs
        label="Range"
        parameter="since"
        tabs={{ "1d": "Day", "": "Week", "30d": "Month", "365d": "Year" }}
      />
      <UsageCharts since={asked.since} />
      <Oversized />
      <Section title="Totals" aside={<Tabs label="Grouping" parameter="by" tabs={tabs} />}>
        <Loaded read={read} what="the usage" show={(report) => <Report {...report} />} />
      </Section>
    </Page>
  );
}

const isSize = (name: string): boolean => name === "mem" || name === "disk";

function hours(line: Line, measure: UsageMeasure, name: string): string {
  return formatNumber((line[measure][name] ?? 0) / 3_600 / (isSize(name) ? 1_024 : 1));
}

function nameOf({ role, user, framework, agent, day, hour }: Line) {
  if (role) return <a href={teamLink(role)}>{teamLabel(role)}</a>;
  if (framework) return <a href={frameworkLink(framework.id)}>{frameworkTitle(framework)}</a>;
  return agent ? (
    <a href={agentLink(agent.id)}>{agent.hostname || agent.id}</a>
  ) : (
    (user ?? day?.slice(0, 10) ?? hour ?? "others")
  );
}

function cpusOf({ allocated }: Line): number {
  return allocated.cpus ?? 0;
}

function Share({ part, whole }: { readonly part: number; readonly whole: number }) {
  const percent = whole && Math.round((100 * part) / whole);
  return (
    <span class="usage-share">
      <Bar name="percent" total={100} allocated={percent} />
      <span>{percent}%</span>
    </span>
  );
}

function Report({ usage, total, prices, next, incomplete }: UsageReport) {
  if (usage.length === 0)
    return (
      <Empty icon={ChartColumn} title="No usage" command={["run", "--", "sleep", "60"]}>
        No resources were allocated in this period.
      </Empty>
    );
  const amount = (measure: UsageMeasure, name: string): Column<Line> => ({
    head: `${resourceTitle(name)} ${measure} (${isSize(name) ? "GB-h" : "h"})`,
    kind: "number",
    cell: (line) => hours(line, measure, name),
  });
  const cost: Column<Line> = {
    head: "Cost",
    kind: "number",
    cell: (line) => line.cost?.toFixed(2),
  };
  // Days and hours keep their order.
  const rows = usage.toSorted((a, b) => ((a.day ?? a.hour) ? 0 : cpusOf(b) - cpusOf(a)));
  const columns: Column<Line>[] = [
    {
      head: "Name",
      kind: "name",
      cell: (line) => (line === total ? "Total" : nameOf(line)),
    },
    {
      head: "Share of CPU",
      cell: (line) => line !== total && <Share part={cpusOf(line)} whole={cpusOf(total)} />,
    },
    ...resourceNames([total.allocated]).flatMap((name) => [
      amount("allocated", name),
      ...(name in total.used ? [amount("used", name)] : []),
    ]),
    amount("offered", "cpus"),
    ...(prices ? [cost] : []),
  ];
  return (
    <div>
      {incomplete && (
        <p class="warning">Some usage is missing: the database has not caught up yet.</p>
      )}
      {next && (
        <p class="warning">{`Showing the first ${formatNumber(usage.length)} rows. Run the command above to list all of them.`}</p>
      )}
      <div class="usage-totals">
        <Table
          label="Usage"
          columns={columns}
          rows={[...rows, total]}
          keyOf={(line) => JSON.stringify(line)}
        />
      </div>
      {!prices && (
        <p class="muted">
          Set <code>RIMROCK_PRICES</code> on the master to see costs.
        </p>
      )}
    </div>
  );
}
