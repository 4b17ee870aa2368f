/** Gives a command that prints a list the flags `--watch` and `-o`, and short ids. */

import type { Subject } from "../../../../worker/protocol/records/events.ts";
import {
  type Command,
  type CommandContext,
  type CommandDefinition,
  defineCommand,
  type Flags,
  failUsage,
  orFail,
} from "../command.ts";
import { parseOutput } from "./output.ts";
import { withWholeIds } from "./search.ts";
import { watchFlag, watchOutput } from "./watch.ts";

export const outputFlag = {
  output: {
    kind: "text",
    short: "o",
    placeholder: "FORMAT",
    help: "output format: wide, json, name, or a template like '{{.name}}'",
  },
} as const satisfies Flags;

/** Applies the value of `-o`. */
export function withOutput(given: CommandContext, text: string | undefined): CommandContext {
  if (text === undefined) return given;
  const output = orFail(parseOutput(text), failUsage);
  if (given.json) failUsage("use either -o or --json, not both");
  return { ...given, output, json: output.form === "json" };
}

interface ListDefinition<F extends Flags> extends CommandDefinition<F> {
  /** The events that change the list. Without any, `--watch` polls. */
  readonly changedBy: readonly Subject[];
  /** For filters: a script with an unset variable would otherwise act on every item. */
  readonly rejectsEmptyFlags?: true;
}

export function defineList<const F extends Flags>({
  changedBy,
  rejectsEmptyFlags,
  ...definition
}: ListDefinition<F>): Command {
  const command = defineCommand(definition);
  return {
    ...command,
    flags: { ...command.flags, ...outputFlag, ...watchFlag },
    run: async (typed, given) => {
      const values = await withWholeIds(given.operator, typed);
      const context = withOutput({ ...given, output: undefined }, values.output?.toString());
      if (context.output && values.csv) failUsage("use either -o or --csv, not both");
      const own = Object.keys(command.flags).map((name) => values[name]);
      if (rejectsEmptyFlags && own.flat().includes(""))
        failUsage("a filter flag has an empty value; give it a value, or remove the flag");
      return values.watch
        ? watchOutput(context, changedBy, (watched) => command.run(values, watched))
        : command.run(values, context);
    },
  };
}
