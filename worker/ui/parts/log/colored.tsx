/** A log line in its colors. The line's text never becomes markup. */
import "./colored.css";
import type { Span } from "../../text/log-lines.ts";

export function Colored({ spans }: { readonly spans: readonly Span[] }) {
  return (
    <span>
      {spans.map(({ text, classes }) => (classes ? <span class={classes}>{text}</span> : text))}
    </span>
  );
}
