/** A small neutral label, such as a role or an attribute. */
import type { Child } from "hono/jsx/dom";

export function Tag({ children }: { readonly children?: Child }) {
  return <span class="tag">{children}</span>;
}
