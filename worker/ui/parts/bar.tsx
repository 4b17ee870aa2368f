/** One resource as a bar: in use by tasks, offered, and a thin line for what is measured. */

import { formatAmount } from "../../std/readable.ts";
import { resourceWord } from "../text/chart.ts";

interface BarProps {
  readonly name: string;
  readonly total: number | undefined;
  readonly allocated: number | undefined;
  readonly offered?: number;
  readonly measured?: number;
}

export function Bar({ name, total = 0, allocated = 0, offered = 0, measured }: BarProps) {
  const width = (value = 0) => ({ width: `${total && Math.min(100, (100 * value) / total)}%` });
  const label = Object.entries({ allocated, offered, used: measured, total })
    .flatMap(([what, value]) => (value === undefined ? [] : `${formatAmount(name, value)} ${what}`))
    .join(", ");
  return (
    <span class="bar" role="img" aria-label={`${resourceWord(name)}: ${label}`} title={label}>
      <i class="allocated" style={width(allocated)} />
      <i class="offered" style={width(offered)} />
      <i class="measured" style={width(measured)} />
    </span>
  );
}
