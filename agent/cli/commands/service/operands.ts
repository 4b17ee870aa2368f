import { type CommandContext, failUsage, oneOperand } from "../../toolkit/command.ts";
import { serviceIdOf } from "../../toolkit/lookup/names.ts";

export const serviceOperand = { kind: "words", placeholder: "SERVICE" } as const;

/** Accepts a short name. */
export function serviceIn(context: CommandContext): Promise<string> {
  return serviceIdOf(context.operator, exactServiceIn(context));
}

/** For the commands that delete. */
export function exactServiceIn(context: CommandContext): string {
  const usage = "specify one service; see: rimrock service list";
  return oneOperand(context, usage) || failUsage(usage);
}
