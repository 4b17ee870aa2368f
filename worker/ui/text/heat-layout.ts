/** Where the heat map's groups and cells are, in CSS pixels. */
import type { HeatAgent, HeatGroup } from "./heat.ts";

interface Point {
  readonly x: number;
  readonly y: number;
}

export interface Box extends Point {
  readonly width: number;
  readonly height: number;
}

export interface Cell extends Box {
  readonly agent: HeatAgent;
  readonly group: HeatGroup;
}

export interface Layout {
  readonly width: number;
  readonly height: number;
  /** What a cell has room for. */
  readonly label: "name" | "number" | "none";
  readonly heads: readonly (Box & { readonly group: HeatGroup })[];
  readonly cells: readonly Cell[];
}

/** A group grows wider before it grows beyond `rows`. */
const SMALLEST = { width: 12, height: 12, rows: 20, label: "none" } as const;
const SIZES = [
  { agents: 12, width: 224, height: 52, rows: 1, label: "name" },
  { agents: 80, width: 112, height: 48, rows: 6, label: "name" },
  { agents: 500, width: 32, height: 32, rows: 8, label: "number" },
  { agents: 1_500, width: 18, height: 18, rows: 14, label: "none" },
] as const;
const COLUMN_MIN = 224;
const GAP = 20;
const HEAD = 44;

/** Groups flow through a grid of columns, and each takes as many as it needs. */
export function layOut(groups: readonly HeatGroup[], width: number): Layout {
  const count = groups.reduce((sum, { agents }) => sum + agents.length, 0);
  const size = SIZES.find(({ agents }) => count <= agents) ?? SMALLEST;
  const columns = Math.max(Math.floor((width + GAP) / (COLUMN_MIN + GAP)), 1);
  const pitch = Math.floor((width + GAP) / columns);
  const cells: Cell[] = [];
  let [column, y, height] = [0, 0, 0];
  const heads = groups.map((group) => {
    const wanted = Math.ceil(group.agents.length / size.rows) * size.width;
    const span = Math.min(Math.ceil((wanted + GAP) / pitch), columns);
    if (column + span > columns) [column, y] = [0, height + GAP];
    const head = { group, x: column * pitch, y, width: span * pitch - GAP, height: HEAD };
    const across = Math.max(Math.floor(head.width / size.width), 1);
    const cellWidth = size.label === "name" ? Math.floor(head.width / across) : size.width;
    for (const [at, agent] of group.agents.entries()) {
      const top = y + HEAD + Math.floor(at / across) * size.height;
      cells.push({
        agent,
        group,
        x: head.x + (at % across) * cellWidth,
        y: top,
        width: cellWidth,
        height: size.height,
      });
      height = Math.max(height, top + size.height);
    }
    column += span;
    return head;
  });
  return { width, height, label: size.label, heads, cells };
}

export function cellAt({ cells }: Layout, { x, y }: Point): Cell | undefined {
  return cells.find(
    (cell) => x >= cell.x && x < cell.x + cell.width && y >= cell.y && y < cell.y + cell.height,
  );
}

/** The cell that a key leads to: `from` at an edge, and undefined for a key that does not move. */
export function cellAfterKey({ cells }: Layout, from: Cell, key: string): Cell | undefined {
  const at = cells.indexOf(from);
  const beginsGroup = ({ agent, group }: Cell) => agent === group.agents[0];
  // Staying in the column matters more than a short way.
  const distance = ({ x, y }: Cell) => 4 * Math.abs(x - from.x) + Math.abs(y - from.y);
  const nearest = (sign: number) =>
    cells.filter(({ y }) => sign * (y - from.y) > 0).sort((a, b) => distance(a) - distance(b))[0];
  const moves: Readonly<Record<string, () => Cell | undefined>> = {
    ArrowLeft: () => cells[at - 1],
    ArrowRight: () => cells[at + 1],
    ArrowUp: () => nearest(-1),
    ArrowDown: () => nearest(1),
    PageUp: () => cells.slice(0, at).findLast(beginsGroup),
    PageDown: () => cells.slice(at + 1).find(beginsGroup),
    Home: () => cells[0],
    End: () => cells.at(-1),
  };
  return moves[key] && (moves[key]() ?? from);
}
