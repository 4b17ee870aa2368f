/** Who is using the cluster, and who is next. */

import { ListOrdered, Users } from "lucide";
import type { ClaimList } from "../../../protocol/records/claims.ts";
import type { ResourceSeries } from "../../../protocol/records/series.ts";
import { formatNumber } from "../../../std/readable.ts";
import { get } from "../../client/api.ts";
import { pageLink } from "../../client/links.ts";
import { useParameters } from "../../client/location.ts";
import { useRead } from "../../client/read.ts";
import { Loaded } from "../../parts/loaded.tsx";
import { Empty, Page, Section } from "../../parts/page.tsx";
import { QueueTable, useQueue } from "../../parts/queue-table.tsx";
import { RoleBandsChart } from "../../parts/role-chart.tsx";
import { Tabs } from "../../parts/tabs.tsx";
import { useNowMs } from "../../parts/time.tsx";
import { resourceTitle, resourceWord } from "../../text/chart.ts";
import { expectedStart } from "../../text/queue.ts";
import { roleTree } from "../../text/roles.ts";
import { type RoleShare, sharesOf } from "../../text/sharing.ts";
import { Dues } from "./dues.tsx";
import { HeldRoom } from "./held-room.tsx";
import { People } from "./people.tsx";
import { Preemptions } from "./preemptions.tsx";
import { Shares } from "./shares.tsx";

const RANGES = { "": "Hour", "1d": "Day", "7d": "Week", "30d": "Month" };
const QUEUED_MAX = 6;
const CHARTS_MAX = 6;

interface Use {
  readonly resource: string;
  readonly series: ResourceSeries;
  readonly total: number;
  readonly shares: readonly RoleShare[];
}

async function readUse(resource: string, since: string): Promise<Use> {
  const [{ roles }, series] = await Promise.all([
    get("GET /roles", {}),
    get("GET /series/resources", { since, by: "role" }),
  ]);
  const now = (name: "total" | "free" | "offered"): number =>
    series.resources[resource]?.[name]?.at(-1) ?? 0;
  const capacity = { total: now("total"), free: now("free") + now("offered") };
  const shares = sharesOf(roleTree(roles), resource, capacity);
  return { resource, series, total: capacity.total, shares };
}

export function SharingPage() {
  const parameters = useParameters();
  const resource = parameters.get("resource") || "cpus";
  const since = parameters.get("range") || "1h";
  const use = useRead(() => readUse(resource, since), {
    keys: [resource, since],
    on: { types: ["agent", "quota", "preemptible", ...(since === "1h" ? ["task"] : [])] },
    everyMs: 30_000,
  });
  const queue = useQueue({ limit: QUEUED_MAX });
  const others = Object.keys(use.data?.series.resources ?? {}).filter(
    (name) => name !== "cpus" && name !== "ports",
  );
  const resources = Object.fromEntries(others.map((name) => [name, resourceTitle(name)]));
  const waiting = queue.data?.count ? `${formatNumber(queue.data.count)} waiting` : "Open";
  return (
    <Page
      title="Sharing"
      summary={summaryOf(use.data, queue.data, useNowMs())}
      command={["role", "list"]}
    >
      <div class="controls">
        <Tabs label="Resource" parameter="resource" tabs={{ "": "CPU", ...resources }} />
        <Tabs label="Range" parameter="range" tabs={RANGES} />
      </div>
      <Loaded read={use} what="the use by role" show={(data) => <Allocation {...data} />} />
      <Section title="Queue" aside={<a href={pageLink("queue")}>{waiting}</a>}>
        <Loaded
          read={queue}
          what="the queue"
          show={({ claims }) =>
            claims.length > 0 ? (
              <QueueTable claims={claims} />
            ) : (
              <Empty icon={ListOrdered}>Nothing is waiting for resources.</Empty>
            )
          }
        />
      </Section>
      <div>{use.data && use.data.shares.length > 0 && <Dues {...use.data} />}</div>
      <People />
      <HeldRoom resource={resource} />
      <Preemptions />
      <div>{use.data && <Quotas {...use.data} />}</div>
    </Page>
  );
}

function summaryOf(use: Use | undefined, queue: ClaimList | undefined, nowMs: number): string {
  const [largest] = use?.shares ?? [];
  const who =
    largest &&
    largest.allocated + largest.spare > 0 &&
    `Largest user of ${use?.resource}: role ${largest.role}.`;
  const next = queue?.claims.find(({ place }) => place !== undefined);
  const when = next?.expected_start ? `, expected to start ${expectedStart(next, nowMs)}` : "";
  return [who, next && `Next in the queue: ${next.name}${when}.`].filter(Boolean).join(" ");
}

function Allocation({ resource, series, total, shares }: Use) {
  return (
    <div class="columns">
      <Section title="Use by role">
        {total > 0 ? (
          <RoleBandsChart resource={resource} series={series} height={150} />
        ) : (
          <Empty icon={Users}>{`No connected agent has ${resourceWord(resource)}.`}</Empty>
        )}
      </Section>
      <Shares resource={resource} total={total} shares={shares} />
    </div>
  );
}

function Quotas({ resource, series, shares }: Use) {
  const all = shares.filter(({ guarantee, limit }) => guarantee || limit);
  const cut = all.length > CHARTS_MAX && <small>{`largest ${CHARTS_MAX} of ${all.length}`}</small>;
  return all.length === 0 ? (
    <span hidden />
  ) : (
    <Section title="Each role against its quota" aside={cut}>
      <div class="charts">
        {all
          .slice(0, CHARTS_MAX)
          .sort((a, b) => a.role.localeCompare(b.role))
          .map(({ role, guarantee, limit }) => (
            <RoleBandsChart
              key={role}
              {...{ resource, series, role, guarantee, limit }}
              height={110}
            />
          ))}
      </div>
    </Section>
  );
}
