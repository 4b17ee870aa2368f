/** What each role had allocated over time: stacked against capacity, or one against its quota. */

import type { ResourceSeries } from "../../protocol/records/series.ts";
import { teamLabel } from "../../std/first-line.ts";
import { formatAmount } from "../../std/readable.ts";
import { get } from "../client/api.ts";
import { useRead } from "../client/read.ts";
import { latestOf, resourceTitle, resourceWord, roleBands } from "../text/chart.ts";
import { Chart, type Line, mark } from "./chart.tsx";
import { Loaded } from "./loaded.tsx";
import { Empty } from "./page.tsx";
import { roleProperty } from "./role-color.ts";

export { roleColor } from "./role-color.ts";

const BANDS = 6;

interface RoleChartProps {
  readonly resource: string;
  /** An age such as "1d". Default: an hour. */
  readonly range?: string;
  /** Shows only this role, with the roles below it. */
  readonly role?: string;
  readonly guarantee?: number;
  readonly limit?: number;
  /** Default: the resource's name, or the role's. */
  readonly title?: string;
  /** Adds what all tasks used, which is not measured by role. */
  readonly showsUse?: boolean;
  /** Beside the three numbers, which also count idle reservations and room kept for restarts. */
  readonly hidesLatest?: boolean;
  readonly height?: number;
}

export function RoleChart(props: RoleChartProps) {
  const { resource } = props;
  const since = props.range || "1h";
  const isRecent = /^(\d+m|1h)$/.test(since);
  const read = useRead(
    () => get("GET /series/resources", { since, resources: [resource], by: "role" }),
    {
      keys: [since, resource],
      on: isRecent ? { types: ["task", "agent"] } : undefined,
      everyMs: isRecent ? 30_000 : 300_000,
    },
  );
  const show = (series: ResourceSeries) =>
    series.resources[resource] || !read.isCurrent ? (
      <RoleBandsChart {...props} series={series} />
    ) : (
      <Empty>{`No machine has reported ${resourceWord(resource)} in this period.`}</Empty>
    );
  return <Loaded read={read} what="the use by team" show={show} />;
}

/** For a page that has read the series itself, with `by=role`. */
export function RoleBandsChart(props: RoleChartProps & { readonly series: ResourceSeries }) {
  const { resource, role, guarantee, limit, height, series } = props;
  const { time } = series;
  const {
    total = [],
    allocated = [],
    measured = [],
    roles = {},
  } = series.resources[resource] ?? {};
  const own = Object.entries(roles).filter(
    ([name]) => role === undefined || `${name}/`.startsWith(`${role}/`),
  );
  const whole =
    role === undefined
      ? allocated
      : time.map((_, at) => own.reduce((sum, [, values]) => sum + (values[at] ?? 0), 0));
  const { named, other } = roleBands(Object.fromEntries(own), whole, BANDS);
  const names = named.map(([name]) => name);
  const showsUse = props.showsUse && measured.some(Boolean);
  const hasQuota = Boolean(guarantee || limit);
  const lines: Line[] = [
    ...named.map(([name, values]) => ({
      label: teamLabel(name),
      colour: roleProperty(name, names),
      isFilled: true,
      values,
    })),
    { label: "other", colour: "--field", isFilled: true, values: other },
    { label: "used", colour: "--text", values: showsUse ? measured : [] },
    mark("guarantee", time, guarantee),
    mark("limit", time, limit),
    // Beside the capacity, the quota of a small role would be too low to read.
    mark("capacity", time, hasQuota ? 0 : total),
  ];
  const [now, capacity] = [whole, total].map((values) => formatAmount(resource, latestOf(values)));
  const used = showsUse ? `, ${formatAmount(resource, latestOf(measured))} used` : "";
  const note = role === undefined ? `${now} of ${capacity} allocated${used}` : `${now} allocated`;
  return (
    <Chart
      resource={resource}
      time={time}
      lines={lines}
      isStacked
      height={height}
      title={props.title ?? role ?? resourceTitle(resource)}
      note={props.hidesLatest ? "without idle reservations" : note}
      hidesLatest={props.hidesLatest}
    />
  );
}
