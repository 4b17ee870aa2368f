/** Lays out a usage report in resource-hours, with the total as its last line. */
import type {
  Priced,
  UsageDimension,
  UsageGroup,
  UsageMeasure,
} from "../../../../worker/protocol/records/usage.ts";
import type { UsageReport } from "../../../../worker/protocol/records/usage-report.ts";
import { quantityOf } from "../../../../worker/resources/quantities.ts";
import type { CsvCell } from "../../toolkit/terminal/csv.ts";
import { printable, resourceWord } from "../../toolkit/terminal/print.ts";

type Line = UsageGroup & Priced & { readonly isTotal?: true };
type Column<Cell> = readonly [head: string, cell: (line: Line) => Cell];

const labels: { readonly [D in UsageDimension]: readonly Column<string | undefined>[] } = {
  day: [["day", ({ day }) => day?.slice(0, 10)]],
  hour: [["hour", ({ hour }) => hour && `${hour.slice(0, 16)}Z`]],
  role: [["role", ({ role }) => role]],
  user: [["user", ({ user }) => user]],
  framework: [
    ["framework", ({ framework }) => framework?.name],
    ["framework_id", ({ framework }) => framework?.id],
  ],
  agent: [
    ["agent", ({ agent }) => agent?.hostname],
    ["agent_id", ({ agent }) => agent?.id],
  ],
};

export function usageLines({ usage, total }: UsageReport): readonly Line[] {
  return [...usage, { ...total, isTotal: true }];
}

export function usageCsv(
  report: UsageReport,
  by: readonly UsageDimension[],
): readonly (readonly CsvCell[])[] {
  const amounts = (["allocated", "used", "offered"] as const).flatMap((measure) =>
    amountColumns(report, measure).map(
      ([name, cell]): Column<number> => [`${measure}_${name}_hours`, cell],
    ),
  );
  const [texts, numbers] = [labelColumns(by), [...amounts, ...costColumns(report)]];
  const rows = usageLines(report).map((line) => [
    ...texts.map(([, cell]) => cell(line)),
    ...numbers.map(([, cell]) => Number(cell(line).toFixed(6))),
  ]);
  return [[...texts, ...numbers].map(([head]) => head), ...rows];
}

export function usageColumns(
  report: UsageReport,
  by: readonly UsageDimension[],
): Readonly<Record<string, (line: Line) => string>> {
  const numbers = [
    ...amountColumns(report, "allocated").map(
      ([name, cell]): Column<number> => [`${resourceWord(name)}-h`, cell],
    ),
    ...amountColumns(report, "used").map(
      ([name, cell]): Column<number> => [`used ${resourceWord(name)}-h`, cell],
    ),
    ...costColumns(report),
  ].map(([head, cell]): Column<string> => [head, (line) => numberText(cell(line))]);
  return Object.fromEntries(
    [...labelColumns(by), ...numbers].map(([head, cell]) => [
      printable(head === "role" ? "team" : head)
        .toUpperCase()
        .replaceAll("_", " "),
      cell,
    ]),
  );
}

function labelColumns(by: readonly UsageDimension[]): readonly Column<string>[] {
  return by
    .flatMap((name) => labels[name])
    .map(([head, cell], at) => [
      head,
      (line) => (line.isTotal && at === 0 ? "total" : (cell(line) ?? "")),
    ]);
}

function amountColumns({ total }: UsageReport, measure: UsageMeasure): readonly Column<number>[] {
  return [...new Set(["cpus", "mem", ...Object.keys(total[measure]).sort()])].map((name) => {
    const [head, unit] = name === "mem" || name === "disk" ? [`${name}_gb`, 1_024] : [name, 1];
    return [head, (line) => quantityOf(line[measure], name) / unit / 3_600];
  });
}

function costColumns({ prices }: UsageReport): readonly Column<number>[] {
  return prices ? [["cost", ({ cost = 0 }) => cost]] : [];
}

/** Small amounts keep two digits, so that a short task does not show as nothing. */
function numberText(value: number): string {
  return value >= 0.1
    ? value.toFixed(2)
    : value.toLocaleString("en-US", { maximumSignificantDigits: 2 });
}
