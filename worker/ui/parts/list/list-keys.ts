/** The keys of a list. The selected row is the one that has the focus. */
import { type RefObject, useLayoutEffect, useRef } from "hono/jsx/dom";
import { type Action, useActions } from "../../client/actions.ts";
import { notify } from "../notice.tsx";
import { revealRow } from "./viewport.ts";

export interface RowAction<Row> {
  readonly title: string;
  readonly key: string;
  run(row: Row): void;
}

interface ListKeys<Row> {
  readonly body: RefObject<HTMLElement | null>;
  readonly count: number;
  readonly actions: readonly RowAction<Row>[];
  rowAt(index: number): Row | undefined;
}

export function useListKeys<Row>({ body, count, actions, rowAt }: ListKeys<Row>): void {
  /** A row that gets the focus once it is read. */
  const awaited = useRef<number>(null);
  const selected = (): number =>
    awaited.current ??
    Number(body.current?.querySelector<HTMLElement>("tr:focus-within")?.dataset.index ?? -1);
  const focus = (): void => {
    const link = body.current?.querySelector<HTMLElement>(`[data-index="${awaited.current}"] a`);
    link?.focus({ preventScroll: true });
    if (link) awaited.current = null;
  };
  useLayoutEffect(focus);
  const move = (title: string, key: string, by: number): Action => ({
    title,
    keys: [key],
    isMovement: true,
    run: () => {
      if (!body.current || count === 0) return;
      const { top, height } = body.current.getBoundingClientRect();
      const from = selected() >= 0 ? selected() : Math.max(-1, Math.ceil((-top * count) / height));
      awaited.current = Math.max(0, Math.min(from + by, count - 1));
      revealRow(body.current, { index: awaited.current, count });
      focus();
    },
  });
  const onRow = ({ title, key, run }: RowAction<Row>): Action => ({
    title,
    keys: [key],
    run: () => {
      const row = rowAt(selected());
      if (row === undefined) notify("Select a row first: press j or k.");
      else run(row);
    },
  });
  useActions([
    move("Next row", "j", 1),
    move("Previous row", "k", -1),
    move("First row", "Home", -count),
    move("Last row", "End", count),
    ...actions.map(onRow),
  ]);
}
