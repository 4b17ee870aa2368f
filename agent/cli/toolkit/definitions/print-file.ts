/** `--yaml` of `service show` and `job show`. */

import type { WrittenFile } from "../../../../worker/protocol/short-form.ts";
import { type CommandContext, type Flags, failUsage } from "../command.ts";
import { printJson } from "../terminal/print.ts";

export const yamlFlag = {
  yaml: { kind: "switch", help: "print only the definition, as a short file without defaults" },
} as const satisfies Flags;

export async function printFile(
  context: CommandContext,
  { definition }: { readonly definition: boolean },
  read: () => Promise<WrittenFile>,
): Promise<number> {
  if (definition) failUsage("give either --yaml or --definition");
  const file = await read();
  if (context.json) return printJson(context, file);
  const { yamlOf } = await import("../../../../worker/sdk/write-yaml.ts");
  context.terminal.out(yamlOf(file));
  return 0;
}
