/** A role's part of the cluster, against its guarantee and limit. */
import "./quota-bar.css";

interface QuotaBarProps {
  /** The whole length of the bar, in the unit of the other amounts. */
  readonly total: number;
  readonly allocated: number;
  /** A part of `allocated`. */
  readonly borrowed?: number;
  readonly guarantee: number | undefined;
  readonly limit: number | undefined;
  readonly color: string;
}

/** The numbers stand beside it, so screen readers skip it. */
export function QuotaBar({ total, allocated, borrowed = 0, color, ...marks }: QuotaBarProps) {
  const percent = (amount: number): string => `${total && 100 * Math.min(amount / total, 1)}%`;
  const mark = (name: "guarantee" | "limit") => {
    const amount = marks[name];
    return <b class={name} hidden={amount === undefined} style={{ left: percent(amount ?? 0) }} />;
  };
  return (
    <span class="quota-bar" style={{ color }} aria-hidden="true">
      <i style={{ width: percent(allocated - borrowed) }} />
      <i class="borrowed" style={{ width: percent(borrowed) }} />
      {mark("guarantee")}
      {mark("limit")}
    </span>
  );
}

export function QuotaKey({ hasBorrowed }: { readonly hasBorrowed?: boolean }) {
  return (
    <small class="quota-key" aria-hidden="true">
      <span>
        <b class="guarantee" />
        guarantee
      </span>
      <span>
        <b class="limit" />
        limit
      </span>
      <span hidden={!hasBorrowed}>
        <i class="borrowed" />
        borrowed
      </span>
    </small>
  );
}
