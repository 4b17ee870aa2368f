/** Gives a command that prints a list the flags `--watch` and `-o`, and short ids. */
import type { Subject } from "../../../../worker/protocol/records/events.ts";
import {
  type Command,
  type CommandDefinition,
  defineCommand,
  type Flags,
  failUsage,
  orFail,
} from "../command.ts";
import { parseOutput } from "./output.ts";
import { withWholeIds } from "./search.ts";
import { watchFlag, watchOutput } from "./watch.ts";

const outputFlag: Flags = {
  output: {
    kind: "text",
    short: "o",
    placeholder: "FORMAT",
    help: "output format: wide, json, name, or a template like '{{.name}}'",
  },
};

interface ListDefinition<F extends Flags> extends CommandDefinition<F> {
  /** The events that change the list. Without any, `--watch` polls. */
  readonly changedBy: readonly Subject[];
}

export function defineList<const F extends Flags>({
  changedBy,
  ...definition
}: ListDefinition<F>): Command {
  const command = defineCommand(definition);
  return {
    ...command,
    flags: { ...command.flags, ...outputFlag, ...watchFlag },
    run: async (typed, given) => {
      const values = await withWholeIds(given.operator, typed);
      const output =
        values.output === undefined
          ? undefined
          : orFail(parseOutput(String(values.output)), failUsage);
      if (output && (given.json || values.csv))
        failUsage(`use either -o or --${given.json ? "json" : "csv"}, not both`);
      const context = { ...given, output, json: given.json || output?.form === "json" };
      return values.watch
        ? watchOutput(context, changedBy, (watched) => command.run(values, watched))
        : command.run(values, context);
    },
  };
}
