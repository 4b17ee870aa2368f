import type { BilledItem, BilledUsage } from "../../../worker/protocol/cloudflare/billing.ts";
import { COUNTED_LIMITS, DAILY_LIMITS } from "../../../worker/protocol/cloudflare/free-plan.ts";
import { COST_HOURS_MAX, type CostReport } from "../../../worker/protocol/records/cost.ts";
import { formatSpan } from "../../../worker/std/readable.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";
import { printJson, printPage, warn } from "../toolkit/terminal/print.ts";

const LISTED_CAUSES = 8;

const ITEMS: Readonly<Record<BilledItem, { label: string; text(amount: number): string }>> = {
  worker_requests: { label: "Worker requests", text: millions },
  object_requests: { label: "Durable Object requests", text: millions },
  rows_written: { label: "rows written", text: millions },
  awake_seconds: {
    label: "Durable Object time awake",
    text: (seconds) => `${Math.round(seconds / 3_600).toLocaleString("en-US")} h`,
  },
};

export const cost = defineList({
  name: "cost",
  changedBy: [],
  summary: "Project the cluster's monthly Cloudflare bill, and show its largest causes",
  description: `The cluster counts its own requests, written rows and time awake. This command projects
those counts to 30 days, at the prices of the Workers Paid plan. On a local cluster, it
shows what the same use would cost on Cloudflare, counted since "rimrock start". On the
Free plan, it shows today's use of the daily limits instead.

Each cause has its share of the bill, and its list price: what it would cost without the
plan's included amounts and Cloudflare's rounding. -o lists only the causes, each with
its remedy. For the cost of your tasks' resources, see "rimrock usage".`,
  flags: {
    hours: {
      kind: "integer",
      placeholder: "N",
      minimum: 0,
      maximum: COST_HOURS_MAX,
      fallback: COST_HOURS_MAX,
      help: "use the counts of the current hour and the N hours before it",
    },
  },
  examples: ["rimrock cost", "rimrock cost --hours 1", "rimrock cost -o wide"],
  run: async ({ hours }, context) => {
    const report = await context.operator.records.cost({ hours });
    for (const warning of report.warnings) warn(context, warning);
    const today = report.free_plan_today;
    if (today && context.output === undefined && !context.json)
      return printPage(freePlanPage(report, today), context);
    if (context.json) return printJson(context, report);
    if (context.output !== undefined)
      return printListing(context, {
        items: report.causes,
        columns: {
          CAUSE: ({ description }) => description,
          BILLED: ({ billed_dollars }) => dollarsText(billed_dollars),
          LIST: ({ dollars }) => dollarsText(dollars),
          REMEDY: ({ remedy }) => remedy,
        },
        empty: "nothing has been counted yet",
      });
    const [largest] = report.causes;
    const isCovered = report.bill.dollars === report.bill.plan_dollars;
    const periodMs = Date.parse(report.until) - Date.parse(report.since);
    const page = {
      title: `Projected Cloudflare bill: ${dollarsText(report.bill.dollars)} a month`,
      facts: {
        counted: `${formatSpan(periodMs)}, since ${report.since.replace(/\.\d+/, "")}`,
        "largest cause": largest?.description,
        remedy: isCovered
          ? "None is needed: the plan's fee covers all usage."
          : largest?.remedy.split(/(?<=\.) /),
      },
      tables: tablesOf(report),
      next: [],
      json: report,
    };
    return printPage(page, context);
  },
});

function freePlanPage(report: CostReport, today: BilledUsage) {
  const [largest] = report.causes;
  const limits = COUNTED_LIMITS.map((item) => {
    const { amount, name } = DAILY_LIMITS[item];
    return [`${Math.floor((100 * today[item]) / amount)} %`, `of ${name}`];
  });
  return {
    title: "Free plan: all clusters' use since midnight UTC",
    facts: {
      "largest cause here": largest?.description,
      remedy: largest?.remedy.split(/(?<=\.) /),
    },
    tables: [
      { title: "daily limits", rows: limits },
      {
        title: "not counted",
        rows: [
          ["other Workers of the account, which share the limits"],
          ["some requests that call no object, such as pings and those without credentials"],
          ["rows read (5 million a day) and stored data (5 GB)"],
          ["the deployment's list of clusters (the directory object)"],
        ],
      },
    ],
    next: [],
    json: report,
  };
}

function tablesOf({ bill, causes, not_counted }: CostReport) {
  const lines = bill.lines.map(({ item, used, included, dollars }) => {
    const { label, text } = ITEMS[item];
    return [label, dollarsText(dollars), `${text(used)} used`, `${text(included)} included`];
  });
  const listed = causes.slice(0, LISTED_CAUSES);
  return [
    { title: "bill", rows: [["Workers Paid plan", dollarsText(bill.plan_dollars)], ...lines] },
    {
      title: "causes",
      rows: listed.map(({ billed_dollars, dollars, description }) => [
        `${dollarsText(billed_dollars)} billed`,
        `${dollarsText(dollars)} at list price`,
        description,
      ]),
    },
    { title: "not counted", rows: not_counted.map((text) => [text]) },
  ];
}

function millions(amount: number): string {
  return `${(amount / 1e6).toLocaleString("en-US", { maximumFractionDigits: 2 })} million`;
}

function dollarsText(dollars: number): string {
  return dollars.toLocaleString("en-US", { style: "currency", currency: "USD" });
}
