/** Moves through a list by its cursors. */
import { useState } from "hono/jsx/dom";
import type { Read } from "../client/read.ts";

/** It returns to the first page when `filters` change. */
export function usePager(filters: object = {}) {
  const key = JSON.stringify(filters);
  const [trail, setTrail] = useState<{ key: string; cursors: readonly string[] }>({
    key,
    cursors: [],
  });
  const cursors = trail.key === key ? trail.cursors : [];
  const button = (label: string, to: readonly string[]) => (
    <button key={label} type="button" onClick={() => setTrail({ key, cursors: [...new Set(to)] })}>
      {label}
    </button>
  );
  return {
    cursor: cursors.at(-1),
    buttons: ({ data }: Read<{ readonly next?: string }>) => (
      <p class="controls">
        {cursors.length > 0 && button("Previous page", cursors.slice(0, -1))}
        {data?.next && button("Next page", [...cursors, data.next])}
      </p>
    ),
  };
}
