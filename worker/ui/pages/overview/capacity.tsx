/** Who has the cluster's resources, and who waits for them. */
import type { ClaimList } from "../../../protocol/records/claims.ts";
import { formatAmount, formatNumber } from "../../../std/readable.ts";
import { get } from "../../client/api.ts";
import { waitingLink } from "../../client/links.ts";
import { useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { Loaded, ReadProblem } from "../../parts/loaded.tsx";
import { Empty, Section } from "../../parts/page.tsx";
import { QueueTable, useQueue } from "../../parts/queue-table.tsx";
import { RoleChart } from "../../parts/role-chart.tsx";
import { Tabs } from "../../parts/tabs.tsx";
import { resourceTitle } from "../../text/chart.ts";

const RANGES = { "": "Hour", "1d": "Day", "7d": "Week", "30d": "Month", "365d": "Year" };
const ALWAYS = ["cpus", "mem"];
const QUEUED = 5;

export function Capacity() {
  const range = useParameters().get("range") ?? undefined;
  const now = useRead(() => get("GET /series/resources", { since: "1m" }), {
    on: { types: ["agent", "task"] },
  });
  const others = Object.entries(now.data?.resources ?? {}).filter(
    ([name, { total }]) => !ALWAYS.includes(name) && total.at(-1),
  );
  const charted = others.some(([name]) => name === "gpus") ? [...ALWAYS, "gpus"] : ALWAYS;
  return (
    <Section
      title="Capacity by team"
      aside={<Tabs label="Range" parameter="range" tabs={RANGES} />}
    >
      <div class="charts capacity">
        {charted.map((resource) => (
          <RoleChart key={resource} resource={resource} range={range} showsUse />
        ))}
      </div>
      <ReadProblem read={now} what="the other resources" />
      <p class="other-resources">
        {others
          .filter(([name]) => !charted.includes(name))
          .map(([name, { allocated, total }]) => (
            <span key={name}>
              <strong>{resourceTitle(name)}</strong>
              {` ${formatAmount(name, allocated.at(-1))} of ${formatAmount(name, total.at(-1))} allocated`}
            </span>
          ))}
      </p>
    </Section>
  );
}

export function Queue() {
  const read = useQueue({ limit: QUEUED });
  const count = read.data?.count ?? 0;
  const all = count > QUEUED ? `View all ${formatNumber(count)}` : "View all";
  const show = ({ claims }: ClaimList) =>
    claims.length === 0 ? (
      <Empty>Nothing is waiting for resources.</Empty>
    ) : (
      <QueueTable claims={claims} isBrief />
    );
  return (
    <Section title="Waiting work" aside={<a href={waitingLink()}>{all}</a>}>
      <Loaded read={read} what="the waiting work" show={show} />
    </Section>
  );
}
