import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { type CommandContext, failUsage, oneOperand } from "../../toolkit/command.ts";
import { groupNotice, onlyService, shortMatches } from "../../toolkit/lookup/names.ts";
import { warn } from "../../toolkit/terminal/print.ts";

export const serviceOperand = { kind: "words", placeholder: "SERVICE" } as const;

type Use = Readonly<{ takesGroup?: boolean; changes?: boolean }>;

/** Accepts a short name. */
export function serviceIn(context: CommandContext, use: Use = {}): Promise<string> {
  return serviceIdOf(context, exactServiceIn(context), use);
}

/** Expands a short name, and leaves any other word as it is. Not for commands that delete. */
export async function serviceIdOf(context: CommandContext, word: string, use: Use = {}) {
  const { ids, isGroup } = await shortMatches(context.operator, word);
  if (ids.length === 0) return word;
  if (isGroup && use.takesGroup) {
    warn(context, groupNotice(word, ids));
    return word;
  }
  // A deleted service keeps its name for as long as it has a history.
  const history = await context.operator.services.history(word, { limit: 1 }).catch((error) => {
    if (!SchedulerError.is(error, "NOT_FOUND")) throw error;
  });
  if (history) return word;
  const id = onlyService(word, ids);
  if (use.changes) warn(context, `using ${id} for "${word}"`);
  return id;
}

export function serviceIdsOf(context: CommandContext, words: readonly string[], use: Use = {}) {
  return Promise.all(words.map((word) => serviceIdOf(context, word, { ...use, takesGroup: true })));
}

/** For the commands that delete. */
export function exactServiceIn(context: CommandContext): string {
  const usage = "specify one service; see: rimrock service list";
  return oneOperand(context, usage) || failUsage(usage);
}
