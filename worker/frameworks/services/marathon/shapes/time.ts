/** As `2026-01-31T10:11:12.345Z`. Clients compare such times as text. */
export function timeText(atMs: number | undefined): string | undefined {
  return atMs === undefined ? undefined : new Date(atMs).toISOString();
}
