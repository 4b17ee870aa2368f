/** Fields with their old and new values. */
import "./plan.css";
import type { Difference } from "../text/differences.ts";

const SHOWN_CHARACTERS = 2_000;

const cut = (text: string): string =>
  text.length > SHOWN_CHARACTERS ? `${text.slice(0, SHOWN_CHARACTERS)}…` : text;

function diffLine(line: string) {
  if (line.startsWith("-")) return <del>{line}</del>;
  return line.startsWith("+") ? <ins>{line}</ins> : <samp>{line}</samp>;
}

export function Differences({
  of,
}: {
  readonly of: readonly (Difference & { readonly restarts?: boolean })[];
}) {
  return (
    <dl class="facts differences">
      {of.map(({ field, before, after, diff, restarts }) => (
        <div key={field}>
          <dt>
            {field} {restarts && <small>(restarts instances)</small>}
          </dt>
          <dd>
            {diff?.map(diffLine)}
            {!diff && before && <del>{`− ${cut(before)}`}</del>}
            {!diff && after && <ins>{`+ ${cut(after)}`}</ins>}
          </dd>
        </div>
      ))}
    </dl>
  );
}
