/** What can be done on the present page. Keys, the palette and the help all read this list. */
import { useLayoutEffect, useRef } from "hono/jsx/dom";

export interface Action {
  /** Begins with a verb: "Drain node-3". */
  readonly title: string;
  /** Values of `KeyboardEvent.key`; "g a" is a sequence. */
  readonly keys?: readonly string[];
  /** Moves the focus, so it has no place in the palette. */
  readonly isMovement?: boolean;
  run(): void;
}

const sources = new Set<{ readonly current: readonly Action[] | null }>();

/** Offers the actions while the component is shown. */
export function useActions(actions: readonly Action[]): void {
  const source = useRef(actions);
  source.current = actions;
  useLayoutEffect(() => {
    sources.add(source);
    return () => void sources.delete(source);
  }, []);
}

/** Those of the latest component first. */
export function presentActions(): readonly Action[] {
  return [...sources].reverse().flatMap(({ current }) => current ?? []);
}
