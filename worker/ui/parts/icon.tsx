/** An icon of the Lucide set. Icons accompany words, so screen readers skip them. */
import { createElement } from "hono/jsx/dom";
import type { IconNode } from "lucide";

export function Icon({ of }: { readonly of: IconNode }) {
  return (
    <svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
      {of.map(([tag, attributes]) => createElement(tag, { ...attributes }))}
    </svg>
  );
}
