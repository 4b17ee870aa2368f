/**
 * The state of a cluster, for the error of a wait that failed. Its length does not depend on the
 * size of the cluster, and a part that cannot be read does not hide the others.
 */

import { isBuiltIn } from "../../worker/protocol/access/built-in-principal.ts";
import { JOBS_FRAMEWORK } from "../../worker/protocol/jobs/framework.ts";
import type { Counts, ListedFramework } from "../../worker/protocol/records/lists.ts";
import { statusText } from "../../worker/protocol/records/status-text.ts";
import { SERVICES_FRAMEWORK } from "../../worker/protocol/services/framework.ts";
import { hasBuiltIn } from "../../worker/sdk/attention/built-in.ts";
import { type Get, searchList } from "../../worker/sdk/get.ts";
import type { Operator } from "../../worker/sdk/operator.ts";
import { abortable } from "../../worker/sdk/transport.ts";
import { serviceVerdict, troubledStates } from "../../worker/sdk/views/service.ts";
import { stateCounts, stateWord } from "../../worker/sdk/views/states.ts";
import { formatAmounts, formatCount, formatSpan } from "../../worker/std/readable.ts";
import { errorText } from "../cli/toolkit/terminal/error-line.ts";
import { alignColumns, printable } from "../cli/toolkit/terminal/print.ts";
import { reasonLines } from "../cli/toolkit/terminal/reasons.ts";

const SHOWN = {
  agents: 4,
  frameworks: 3,
  reasons: 2,
  pending: 3,
  tasks: 5,
  faults: 3,
  trace: 8,
} as const;
const LINE_LENGTH_MAX = 240;
const CONDITION_LINES_MAX = 5;
/** A master that is up responds at once. */
const PATIENCE_MS = 5_000;

type Lines = readonly string[];

interface Reader {
  readonly operator: Operator;
  readonly get: Get;
  readonly signal: AbortSignal;
}

/** The source text of a condition, indented. */
export function conditionText(condition: () => unknown): string {
  const [first = "", ...rest] = String(condition).split("\n");
  const margin = Math.min(...rest.map((line) => line.search(/\S/)).filter((at) => at >= 0));
  const lines = [first, ...rest.map((line) => line.slice(margin))];
  const shown = lines.slice(0, CONDITION_LINES_MAX);
  return indented([...shown, ...more(lines.length - shown.length, "line")].map(cut)).join("\n");
}

/** Never rejects, and ends within a few seconds on the clock of `operator`. */
export async function describeCluster(operator: Operator): Promise<string> {
  const limit = new AbortController();
  const { signal } = limit;
  const timeout = new Error(`no response within ${formatSpan(PATIENCE_MS)}`);
  const cancel = operator.clock.after(PATIENCE_MS, () => limit.abort(timeout));
  const get: Get = (route, parameters) => operator.records.read(route, { ...parameters, signal });
  const parts = await Promise.all(
    Object.entries(PARTS).map(([title, read]) =>
      abortable(read({ operator, get, signal }), signal).then(
        (lines) => ({ title, lines, error: undefined }),
        (error: unknown) => ({ title, lines: [], error: errorText(error) }),
      ),
    ),
  );
  cancel();
  if (parts.every(({ error }) => error !== undefined))
    return cut(`The master is not responding, so its state is unknown: ${parts[0]?.error}`);
  return parts
    .flatMap(({ title, lines, error }) =>
      section(title, error === undefined ? lines : [`could not be read: ${error}`]),
    )
    .join("\n");
}

/** The end of a trace or a log. */
export function lastLines(title: string, lines: Lines): string {
  const shown = lines.slice(-SHOWN.trace);
  const part = shown.length < lines.length ? `last ${shown.length} of ` : "";
  return section(title, [`${part}${formatCount(lines.length, "line")}`, ...shown]).join("\n");
}

/** A part's first line follows its title. A part without lines is left out. */
const PARTS: Readonly<Record<string, (reader: Reader) => Promise<Lines>>> = {
  Agents: async ({ get }) => {
    const page = await searchList(get, "agents", { sort: "name", limit: SHOWN.agents });
    // In a large cluster, those in trouble are the ones worth a line.
    const { agents: troubled } = page.next
      ? await searchList(get, "agents", { state: ["faulty", "away"], limit: SHOWN.agents })
      : { agents: [] };
    const others = page.agents.filter(({ id }) => !troubled.some((it) => it.id === id));
    const shown = [...troubled, ...others].slice(0, SHOWN.agents);
    const rows = shown.map(({ hostname, state, total, free, offered, reserved, obstacle }) => [
      hostname,
      state.toLowerCase(),
      [
        `total: ${amounts(total)}`,
        `free: ${amounts(free)}`,
        ...(Object.keys(offered).length > 0 ? [`offered: ${amounts(offered)}`] : []),
        ...Object.entries(reserved).map(([role, it]) => `reserved for ${role}: ${amounts(it)}`),
        ...(obstacle ? [obstacle] : []),
      ].join("; "),
    ]);
    return [tally(page.states), ...alignColumns(rows), ...more(page.count - rows.length, "agent")];
  },
  Frameworks: async (reader) => {
    const { frameworks } = await searchList(reader.get, "frameworks", { limit: 1_000 });
    const isRemoved = ({ state }: ListedFramework): number => Number(state === "REMOVED");
    if (frameworks.length === 0)
      return ["none; no scheduler has subscribed, and no service, job or run was created"];
    // Other parts explain the work of the built-in frameworks.
    const own = frameworks.filter((it) => !isBuiltIn(it));
    if (own.length === 0) return ["only built-in ones; no other scheduler has subscribed"];
    const shown = own.toSorted((a, b) => isRemoved(a) - isRemoved(b)).slice(0, SHOWN.frameworks);
    const lines = await Promise.all(shown.map((it) => frameworkLines(reader, it)));
    return [String(own.length), ...lines.flat(), ...more(own.length - shown.length, "framework")];
  },
  Tasks: async ({ get }) => {
    const query = { state: ["faulty"], sort: "-since", limit: SHOWN.faults } as const;
    const [{ tasks, states, count }, live] = await Promise.all([
      searchList(get, "tasks", query),
      searchList(get, "tasks", { state: ["live"], sort: "name", limit: SHOWN.tasks }),
    ]);
    const names = live.tasks.map(({ name, agent }) => `${name} on ${agent.hostname ?? agent.id}`);
    const active = [...names, ...more(live.count - names.length, "task")].join(", ");
    const rows = tasks.map(({ name, state, agent, status }) => [
      name,
      state === "TASK_RUNNING" ? "unhealthy" : stateWord(state),
      `on ${agent.hostname ?? agent.id}: ${statusText(status) ?? "no message"}`,
    ]);
    return [
      tally(states),
      ...(active ? [`active: ${active}`] : []),
      ...alignColumns(rows),
      ...more(count - rows.length, "such task"),
    ];
  },
  Services: async ({ get }) => {
    if (!(await hasBuiltIn(get, SERVICES_FRAMEWORK))) return [];
    const query = { state: [...troubledStates, "deploying"], limit: SHOWN.pending };
    const { services, states, count } = await get("GET /services", query);
    const lines = services.map((it) => `${serviceVerdict(it)}. ${it.why ?? ""}`);
    return [tally(states), ...lines, ...more(count - lines.length, "such service")];
  },
  Jobs: async ({ get }) => {
    if (!(await hasBuiltIn(get, JOBS_FRAMEWORK))) return [];
    const [all, troubled] = await Promise.all([
      get("GET /jobs", { limit: SHOWN.pending }),
      get("GET /jobs", { state: ["waiting", "troubled"], limit: SHOWN.pending }),
    ]);
    const { jobs, count = jobs.length } = troubled.jobs.length > 0 ? troubled : all;
    const lines = jobs.map(({ name, state, why, next_due: due }) => {
      const next = due ? `The next run is scheduled for ${due}.` : "";
      return `${name} is ${stateWord(state)}. ${why ?? next}`;
    });
    return [tally(all.states ?? {}), ...lines, ...more(count - lines.length, "such job")];
  },
  Runs: async ({ operator, get, signal }) => {
    if (!(await hasBuiltIn(get, "runs"))) return [];
    const { runs, count } = await operator.runs.queue({ limit: SHOWN.pending, signal });
    const reasons = await Promise.all(runs.map(({ id }) => operator.runs.get(id, { signal })));
    const lines = runs.map(({ id, reason }, at) => `${id}: ${reasons[at]?.why ?? reason}`);
    return [`${count} waiting`, ...lines, ...more(count - lines.length, "run")];
  },
};

/** What `rimrock why framework` and `rimrock claim list` say. */
async function frameworkLines({ get }: Reader, framework: ListedFramework): Promise<Lines> {
  const { id, name, state, roles, suppressed_roles: suppressed, tasks, offers } = framework;
  const declinedOn = Math.max(0, ...Object.values(framework.filters));
  const facts = [
    state.toLowerCase(),
    roles.length === 0 ? "no role, so it gets no offers" : `role ${roles.join(" and ")}`,
    formatCount(tasks, "task"),
    suppressed.length > 0 && `suppressed for ${suppressed.join(" and ")}`,
    offers > 0 && `holds ${formatCount(offers, "offer")} that it has not accepted or declined`,
    declinedOn > 0 && `declined the resources of ${formatCount(declinedOn, "agent")}`,
  ];
  const head = `${name}: ${facts.filter(Boolean).join(", ")}`;
  if (state === "REMOVED" || roles.length === 0) return [head];
  const [{ standings = [], groups = [] }, { claims }] = await Promise.all([
    get("GET /why", { framework: id }),
    get("GET /claims", { framework: id, limit: SHOWN.reasons }),
  ]);
  const problems = standings.flatMap(({ problem }) => problem ?? []);
  // What is free makes no difference to a framework that takes no offers.
  const reasons = problems.length === standings.length ? problems : [...problems, ...groups];
  const shown = reasons.slice(0, SHOWN.reasons).map((group) => ({ ...group, agents: [] }));
  return [
    head,
    ...indented([
      ...claims.map((claim) => `claim ${claim.name}: ${claim.reason}`),
      ...reasonLines(shown, { terminal: { colour: false }, namesClients: false }),
      ...more(reasons.length - shown.length, "reason"),
    ]),
  ];
}

function section(title: string, [summary, ...details]: Lines): Lines {
  return summary === undefined ? [] : [`${title}: ${summary}`, ...indented(details)].map(cut);
}

function indented(lines: Lines): Lines {
  return lines.map((line) => `  ${line}`);
}

function more(count: number, noun: string): Lines {
  return count > 0 ? [`and ${formatCount(count, `more ${noun}`)}`] : [];
}

/** Tasks and frameworks choose their own names and messages. */
function cut(line: string): string {
  const text = printable(line.replaceAll("\t", "  ").replace(/\s*\n\s*/g, " ")).trimEnd();
  return text.length > LINE_LENGTH_MAX ? `${text.slice(0, LINE_LENGTH_MAX - 1)}…` : text;
}

/** Every agent has thousands of ports and much disk, and they seldom run out. */
function amounts(all: Readonly<Record<string, number>>): string {
  const { ports: _ports, disk: _disk, ...scarce } = all;
  return formatAmounts(scarce);
}

function tally(states: Counts): string {
  return stateCounts(states) || "none";
}
