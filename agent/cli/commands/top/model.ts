/** What `rimrock top` shows, and what each key does to it. */
import { type Kind, kinds, type Page, type Query, type Row, type RowCommand } from "./view.ts";
import { views } from "./views.ts";

export interface Model {
  readonly query: Query;
  /** One screenful, from `query.offset` on. */
  readonly rows: readonly Row[];
  /** Undefined until the first page has arrived. */
  readonly count?: number;
  readonly isPartial?: boolean;
  readonly selected: number;
  readonly mode:
    | { readonly type: "LIST" | "FILTER" | "HELP" | "QUIT" }
    | { readonly type: "GOTO"; readonly typed: string }
    | { readonly type: "ASK"; readonly command: RowCommand; readonly typed: string }
    | { readonly type: "RUN"; readonly command: RowCommand };
  /** Why the rows are not current. */
  readonly problem?: string;
  /** The table that Enter came from, and Esc returns to. */
  readonly parent?: Model;
}

export const LIST = { type: "LIST" } as const;

/** What a Kubernetes user types. */
const ALIASES: readonly (readonly [RegExp, Kind])[] = [
  [/^po/, "tasks"],
  [/^no/, "agents"],
  [/^(svc|dp|deploy|sts|statefulset)/, "services"],
  [/^(cj|cron)/, "jobs"],
];

export function kindNamed(word: string): Kind | undefined {
  return (
    kinds.find((kind) => kind.startsWith(word)) ?? ALIASES.find(([alias]) => alias.test(word))?.[1]
  );
}

export function opened(kind: Kind): Model {
  return { query: { kind, scope: "active", offset: 0 }, rows: [], selected: 0, mode: LIST };
}

function requeried({ query, parent }: Model, change: Partial<Query>): Model {
  return { ...opened(query.kind), query: { ...query, ...change, offset: 0 }, parent };
}

/** The selection stays with its row while others come and go. */
export function withPage(model: Model, { rows, count, isPartial }: Page): Model {
  const kept = rows.findIndex(({ key }) => key === model.rows[model.selected]?.key);
  const selected = kept >= 0 ? kept : Math.max(0, Math.min(model.selected, rows.length - 1));
  return { ...model, rows, selected, count, isPartial, problem: undefined };
}

/** `height` is the number of rows on the screen. */
export function pressed(model: Model, key: string, height: number): Model {
  const { mode, query } = model;
  if (key === "ctrl-c") return { ...model, mode: { type: "QUIT" } };
  if (mode.type === "ASK") return { ...model, mode: answered(mode, key) };
  if (mode.type === "FILTER" && key !== "enter") {
    const text = key === "escape" ? "" : edited(query.text ?? "", key);
    return {
      ...requeried(model, { text: text || undefined }),
      mode: key === "escape" ? LIST : mode,
    };
  }
  if (mode.type === "GOTO" && key !== "escape") {
    if (key !== "enter") return { ...model, mode: { ...mode, typed: edited(mode.typed, key) } };
    const kind = kindNamed(mode.typed);
    return kind ? opened(kind) : { ...model, mode: mode.typed === "q" ? { type: "QUIT" } : LIST };
  }
  return mode.type === "LIST"
    ? (moved(model, key, height) ?? inList(model, key))
    : { ...model, mode: LIST };
}

function answered(mode: Extract<Model["mode"], { type: "ASK" }>, key: string): Model["mode"] {
  const { command, typed } = mode;
  if (!command.asksCount) return key === "y" ? { type: "RUN", command } : LIST;
  if (/^(\d|backspace)$/.test(key)) return { ...mode, typed: edited(typed, key) };
  if (key !== "enter" || typed === "") return LIST;
  return { type: "RUN", command: { ...command, words: [...command.words, typed] } };
}

function edited(text: string, key: string): string {
  if (key === "backspace") return [...text].slice(0, -1).join("");
  return [...key].length === 1 ? text + key : text;
}

function moved(model: Model, key: string, height: number): Model | undefined {
  const { query, count = 0 } = model;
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
  const { query, parent } = model;
  const { kind, scope } = query;
  const row = model.rows[model.selected];
  if (modes[key]) return { ...model, mode: modes[key] };
  const other = kindAfter(kind, key);
  if (other) return opened(other);
  if (key === "escape") {
    if (parent && !query.text && scope !== "problems") return parent;
    return requeried(model, { text: undefined, scope: "active" });
  }
  if (key === "ctrl-z")
    return requeried(model, { scope: scope === "problems" ? "active" : "problems" });
  if (key === "a") return requeried(model, { scope: scope === "all" ? "active" : "all" });
  const sort = views[kind].columns.find((column) => column.key === key)?.sort;
  if (sort)
    return requeried(model, { sort: query.sort === sort ? `-${sort}`.replace("--", "") : sort });
  if (key === "enter" && row?.owner) {
    // Jobs and runs mostly have no active task, and their finished ones are what matters.
    const shown = kind === "jobs" || kind === "runs" ? "all" : "active";
    return { ...requeried(opened("tasks"), { owner: row.owner, scope: shown }), parent: model };
  }
  const command = row?.commands.find((each) => each.key === (key === "enter" ? "d" : key));
  if (command === undefined) return model;
  return {
    ...model,
    mode: command.question ? { type: "ASK", command, typed: "" } : { type: "RUN", command },
  };
}

function kindAfter(kind: Kind, key: string): Kind | undefined {
  const at = kinds.indexOf(kind);
  if (key === "tab") return kinds[(at + 1) % kinds.length];
  return key === "shift-tab" ? kinds.at(at - 1) : kinds[Number(key) - 1];
}
