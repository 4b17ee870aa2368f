/** A log line in its colors. The line's text never becomes markup. */
import "./colored.css";
import type { Child } from "hono/jsx/dom";
import type { Span } from "../../text/log-lines.ts";

export function colored(spans: readonly Span[]): Child[] {
  return spans.map(({ text, classes }) => (classes ? <span class={classes}>{text}</span> : text));
}
