import { defineCommand, failUsage } from "../toolkit/command.ts";
import { adviseOn, expandAliases, noun } from "../toolkit/command-line/aliases.ts";
import { helpAbout, helpOfAll } from "../toolkit/command-line/help.ts";
import { unknownCommand } from "../toolkit/command-line/parse.ts";

export const help = defineCommand({
  name: "help",
  summary: "Show an overview of the commands, or the help of one command",
  flags: { all: { kind: "switch", short: "a", help: "list every command and the global flags" } },
  operands: { kind: "words", placeholder: "[COMMAND]" },
  examples: ["rimrock help", "rimrock help agent", "rimrock help agent list", "rimrock help --all"],
  isLocal: true,
  run: async ({ all }, { terminal, commands, operands: { words } }) => {
    const names = commands.map(({ name }) => name);
    const text =
      all && words.length === 0
        ? helpOfAll(commands)
        : (helpAbout(noun(words.join(" ")), commands) ??
          helpAbout(expandAliases(words, names).join(" "), commands));
    if (text === undefined) {
      const problem = adviseOn(words, names) ?? unknownCommand(words, commands);
      failUsage(`${problem}\nRun "rimrock help --all" to list all commands.`);
    }
    terminal.out(text);
    return 0;
  },
});
