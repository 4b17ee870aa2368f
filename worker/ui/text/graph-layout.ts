/**
 * Puts the jobs of a graph on a grid, with one column for each depth. A job keeps its row free up
 * to the column of its deepest child, so no line passes behind another job.
 */
import type { GraphNode } from "../../protocol/jobs/answers.ts";

export type PlacedNode = GraphNode & { readonly row: number };

export interface GraphLayout {
  readonly placed: readonly PlacedNode[];
  readonly edges: readonly (readonly [parent: PlacedNode, child: PlacedNode])[];
  readonly rows: number;
  readonly columns: number;
}

export function layOutGraph(nodes: readonly GraphNode[]): GraphLayout {
  const reach = new Map<string, number>();
  for (const { parents, depth } of nodes)
    for (const parent of parents) reach.set(parent, Math.max(reach.get(parent) ?? 0, depth));
  const byName = new Map<string, PlacedNode>();
  const parentsOf = ({ parents }: GraphNode) => parents.flatMap((name) => byName.get(name) ?? []);
  const wishOf = (node: GraphNode): number => {
    const rows = parentsOf(node).map(({ row }) => row);
    return rows.length === 0 ? 0 : (Math.min(...rows) + Math.max(...rows)) / 2;
  };
  const columns = Math.max(0, ...nodes.map(({ depth }) => depth + 1));
  const firstFreeColumn: number[] = [];
  for (let column = 0; column < columns; column++) {
    const layer = nodes.filter(({ depth }) => depth === column);
    for (const node of layer.sort((a, b) => wishOf(a) - wishOf(b))) {
      let row = Math.floor(wishOf(node));
      while ((firstFreeColumn[row] ?? 0) > column) row++;
      firstFreeColumn[row] = reach.get(node.name) ?? column + 1;
      byName.set(node.name, { ...node, row });
    }
  }
  const placed = [...byName.values()];
  const edges = placed.flatMap((child) =>
    parentsOf(child).map((parent) => [parent, child] as const),
  );
  return { placed, edges, rows: firstFreeColumn.length, columns };
}
