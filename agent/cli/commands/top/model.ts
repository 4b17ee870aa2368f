/** What `rimrock top` shows, and what each key does to it. */
import type { ListKind, WholePage } from "../../../../worker/protocol/records/lists.ts";
import { type RowCommand, type View, views } from "./views.ts";

export interface Row {
  readonly key: string;
  readonly id: string;
  readonly cells: readonly string[];
  readonly commands: readonly RowCommand[];
}

export interface Query {
  readonly kind: ListKind;
  readonly text?: string | undefined;
  readonly sort?: string | undefined;
  readonly state?: string | undefined;
  readonly agent?: string;
  readonly framework?: string;
  readonly offset: number;
}

export interface Model {
  readonly query: Query;
  /** One screenful, from `query.offset` on. */
  readonly rows: readonly Row[];
  readonly count: number;
  readonly selected: number;
  readonly mode:
    | { readonly type: "LIST" | "FILTER" | "HELP" | "QUIT" }
    | { readonly type: "GOTO"; readonly typed: string }
    | { readonly type: "ASK" | "RUN"; readonly command: RowCommand };
  /** Why the rows are not current. */
  readonly problem?: string | undefined;
}

export const kinds: readonly ListKind[] = ["tasks", "agents", "frameworks"];
export const LIST = { type: "LIST" } as const;

export function opened(query: Omit<Query, "offset">): Model {
  return { query: { ...query, offset: 0 }, rows: [], count: 0, selected: 0, mode: LIST };
}

/** The selection stays with its row while others come and go. */
export function withPage<K extends ListKind>(model: Model, kind: K, page: WholePage<K>): Model {
  const view: View<K> = views[kind];
  const rows = page[kind].map((row) => ({
    key: `${row.id}/${"run" in row ? row.run : ""}`,
    id: row.id,
    cells: view.columns.map(({ cell }) => cell(row)),
    commands: view.commands(row),
  }));
  const kept = rows.findIndex(({ key }) => key === model.rows[model.selected]?.key);
  const selected = kept >= 0 ? kept : Math.max(0, Math.min(model.selected, rows.length - 1));
  return { ...model, rows, selected, count: page.count, problem: undefined };
}

/** `height` is the number of rows on the screen. */
export function pressed(model: Model, key: string, height: number): Model {
  const { mode, query } = model;
  if (key === "ctrl-c") return { ...model, mode: { type: "QUIT" } };
  if (mode.type === "ASK") return { ...model, mode: key === "y" ? { ...mode, type: "RUN" } : LIST };
  if (mode.type === "FILTER" && key !== "enter") {
    const text = key === "escape" ? "" : edited(query.text ?? "", key);
    return { ...opened({ ...query, text }), mode: key === "escape" ? LIST : mode };
  }
  if (mode.type === "GOTO" && key !== "escape") {
    if (key !== "enter") return { ...model, mode: { ...mode, typed: edited(mode.typed, key) } };
    const typed = mode.typed.replace(/^po.*/, "tasks").replace(/^no.*/, "agents");
    const kind = kinds.find((name) => name.startsWith(typed));
    return kind ? opened({ kind }) : { ...model, mode: typed === "q" ? { type: "QUIT" } : LIST };
  }
  return mode.type === "LIST"
    ? (moved(model, key, height) ?? inList(model, key))
    : { ...model, mode: LIST };
}

function edited(text: string, key: string): string {
  if (key === "backspace") return [...text].slice(0, -1).join("");
  return [...key].length === 1 ? text + key : text;
}

function moved(model: Model, key: string, height: number): Model | undefined {
  const { query, count } = model;
  const by = {
    j: 1,
    down: 1,
    k: -1,
    up: -1,
    pagedown: height,
    pageup: -height,
    g: -count,
    home: -count,
    G: count,
    end: count,
  }[key];
  if (by === undefined) return undefined;
  const place = Math.max(0, Math.min(query.offset + model.selected + by, count - 1));
  const selected = place % height;
  const offset = place - selected;
  return offset === query.offset
    ? { ...model, selected }
    : { ...model, selected, rows: [], query: { ...query, offset } };
}

const modes: Readonly<Record<string, Model["mode"]>> = {
  q: { type: "QUIT" },
  "?": { type: "HELP" },
  "/": { type: "FILTER" },
  ":": { type: "GOTO", typed: "" },
};

function inList(model: Model, key: string): Model {
  const { query } = model;
  const { kind } = query;
  const { columns, faults } = views[kind];
  const row = model.rows[model.selected];
  if (modes[key]) return { ...model, mode: modes[key] };
  if (key === "escape") return opened({ kind, sort: query.sort });
  if (key === "tab") return opened({ kind: kinds[kinds.indexOf(kind) + 1] ?? "tasks" });
  if (key === "ctrl-z") return opened({ ...query, state: query.state ? undefined : faults });
  const sort = columns.find((column) => column.key === key)?.sort;
  if (sort)
    return opened({ ...query, sort: query.sort === sort ? `-${sort}`.replace("--", "") : sort });
  if (key === "enter" && row && kind !== "tasks")
    return opened({ kind: "tasks", [kind === "agents" ? "agent" : "framework"]: row.id });
  const command = row?.commands.find((each) => each.key === (key === "enter" ? "d" : key));
  return command ? { ...model, mode: { type: command.question ? "ASK" : "RUN", command } } : model;
}
