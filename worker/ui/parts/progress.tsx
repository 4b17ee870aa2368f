/** A bar that is split by state. */

import type { ProgressPart } from "../../sdk/views/states.ts";

interface ProgressProps {
  readonly label: string;
  readonly parts: readonly ProgressPart[];
}

export function Progress({ label, parts }: ProgressProps) {
  const shown = parts.filter(({ count }) => count > 0);
  const words = shown.map(({ count, label }) => `${count} ${label}`).join(", ") || "none";
  return (
    <span class="progress" role="img" aria-label={`${label}: ${words}`} title={words}>
      {shown.map(({ mark, count, label }) => (
        <i key={label} class={mark} style={`flex-grow: ${count}`} />
      ))}
    </span>
  );
}
