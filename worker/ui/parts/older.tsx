/** Moves through the pages of a list that goes back in time. */
import { linkWith, useParameters } from "../client/location.ts";

export function Older({ next }: { readonly next: string | undefined }) {
  const isFirst = !useParameters().has("cursor");
  return (
    <p class="controls">
      {!isFirst && <a href={linkWith({ cursor: "" })}>← Newest</a>}
      {next && <a href={linkWith({ cursor: next })}>Older →</a>}
    </p>
  );
}
