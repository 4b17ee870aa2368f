import { type CommandContext, failUsage, oneOperand } from "../../toolkit/command.ts";

export const serviceOperand = { kind: "words", placeholder: "SERVICE" } as const;

export function serviceIn(context: CommandContext): string {
  const usage = "specify one service; see: rimrock service list";
  return oneOperand(context, usage) || failUsage(usage);
}
