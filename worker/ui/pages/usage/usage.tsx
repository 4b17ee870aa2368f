/** Who held what, what it cost, and how much of it tasks really took. */

import type { Priced, UsageGroup, UsageMeasure } from "../../../protocol/records/usage.ts";
import type { UsageReport } from "../../../protocol/records/usage-report.ts";
import { asEntered } from "../../../sdk/paths.ts";
import { formatNumber } from "../../../std/readable.ts";
import { get } from "../../client/api.ts";
import { agentLink, frameworkLink, roleLink } from "../../client/links.ts";
import { useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Page } from "../../parts/page.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { Tabs } from "../../parts/tabs.tsx";
import { Time } from "../../parts/time.tsx";

type Line = UsageGroup & Priced;

export function UsagePage() {
  const parameters = useParameters();
  const asked = { by: parameters.get("by") ?? "role", since: parameters.get("since") ?? "7d" };
  const read = useRead(() => get("GET /history/usage", { ...asked, by: asEntered(asked.by) }), {
    keys: [asked],
  });
  const { total, reaches_back_to } = read.data ?? {};
  return (
    <Page
      title="Usage"
      heading={
        total &&
        `${hours(total, "allocated", "cpus")} core-hours allocated, ${hours(total, "used", "cpus")} used`
      }
      summary={
        reaches_back_to && (
          <span>
            Updated <Time at={read.readMs} />. Usage records start{" "}
            <Time at={reaches_back_to} exact />
          </span>
        )
      }
      command={["usage", "--by", asked.by, "--since", asked.since, "--csv"]}
    >
      <div class="section-head">
        <Tabs
          label="Grouping"
          parameter="by"
          tabs={{ "": "By role", framework: "By framework", agent: "By agent", day: "By day" }}
        />
        <Tabs
          label="Range"
          parameter="since"
          tabs={{ "1d": "Day", "": "Week", "30d": "Month", "365d": "Year" }}
        />
      </div>
      <Loaded read={read} what="the usage" show={(report) => <Report {...report} />} />
    </Page>
  );
}

const isSize = (name: string): boolean => name === "mem" || name === "disk";

function hours(line: Line, measure: UsageMeasure, name: string): string {
  return formatNumber((line[measure][name] ?? 0) / 3_600 / (isSize(name) ? 1_024 : 1));
}

function nameOf({ role, framework, agent, day, hour }: Line) {
  if (role) return <a href={roleLink(role)}>{role}</a>;
  if (framework) return <a href={frameworkLink(framework.id)}>{framework.name || framework.id}</a>;
  return agent ? (
    <a href={agentLink(agent.id)}>{agent.hostname || agent.id}</a>
  ) : (
    (day?.slice(0, 10) ?? hour ?? "others")
  );
}

function Report({ usage, total, prices, next, incomplete }: UsageReport) {
  if (usage.length === 0)
    return (
      <Empty command={["run", "--", "sleep", "60"]}>
        No resources were allocated in this period.
      </Empty>
    );
  const amount = (measure: UsageMeasure, name: string): Column<Line> => ({
    head: `${name} ${measure} (${isSize(name) ? "GB-h" : "h"})`,
    kind: "number",
    cell: (line) => hours(line, measure, name),
  });
  const cost: Column<Line> = {
    head: "Cost",
    kind: "number",
    cell: (line) => line.cost?.toFixed(2),
  };
  const columns: Column<Line>[] = [
    {
      head: "Name",
      kind: "name",
      cell: (line) => (line === total ? <strong>Total</strong> : nameOf(line)),
    },
    ...Object.keys(total.allocated).flatMap((name) => [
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
        <p class="warning">{`Showing the first ${formatNumber(usage.length)} groups. Run the command above to list all of them.`}</p>
      )}
      <Table
        label="Usage"
        columns={columns}
        rows={[...usage, total]}
        keyOf={(line) => JSON.stringify(line)}
      />
      {!prices && (
        <p class="muted">
          Set <code>RIMROCK_PRICES</code> on the master to see costs.
        </p>
      )}
    </div>
  );
}
