import type { ListedRun } from "../../../../worker/protocol/runs/runs.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";

/** By ID, name or number. A name goes first, because scripts name runs by their build numbers. */
export async function runsNamed({ runs }: Operator, word?: string): Promise<readonly ListedRun[]> {
  const named = await runs.list({ run: word, limit: 1_000 });
  if (named.count > 0 || !/^\d{1,15}$/.test(word ?? "")) return named.runs;
  const number = Number(word);
  return (await runs.list({ number })).runs.filter((run) => run.number === number);
}
