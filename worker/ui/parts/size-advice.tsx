/** Requests against measured peaks, and the smaller request that would do. */
import { type SizeAdvice, sizeFacts } from "../../sdk/size-advice.ts";
import { useRead } from "../client/read.ts";
import { ReadProblem } from "./loaded.tsx";
import { Facts } from "./page.tsx";

interface SizeFactsProps {
  readonly load: () => Promise<readonly SizeAdvice[]>;
  /** What `load` depends on. */
  readonly keys: readonly unknown[];
  /** Other facts, to list above in the same columns. */
  readonly above?: Parameters<typeof Facts>[0]["facts"];
}

export function SizeFacts({ load, keys, above }: SizeFactsProps) {
  const read = useRead(load, { keys, everyMs: 60_000 });
  const facts = Object.entries(sizeFacts(read.data ?? [])).map(([label, lines]) => [
    label.replace(/^./, (first) => first.toUpperCase()),
    lines.length > 0 && lines.map((line) => <div>{line}</div>),
  ]);
  return (
    <div>
      <ReadProblem read={read} what="the peak use" />
      {Boolean(above ?? read.data?.length) && (
        <Facts facts={{ ...above, ...Object.fromEntries(facts) }} />
      )}
    </div>
  );
}
