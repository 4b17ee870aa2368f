import { nearest } from "../../../worker/std/nearest.ts";
import { expandAliases } from "../toolkit/aliases.ts";
import { defineCommand, failUsage } from "../toolkit/command.ts";
import { helpOf, helpOfAll } from "../toolkit/help.ts";

export const help = defineCommand({
  name: "help",
  summary: "Show help for all commands, a group or one command",
  operands: { kind: "words", placeholder: "[command]" },
  examples: ["rimrock help", "rimrock help agent", "rimrock help agent list"],
  isLocal: true,
  run: async (_values, { terminal, commands, operands: { words } }) => {
    const names = commands.map(({ name }) => name);
    const isGroup = commands.some(({ name }) => name.startsWith(`${words.join(" ")} `));
    const asked = (isGroup ? words : expandAliases(words, names)).join(" ");
    const command = commands.find(({ name }) => name === asked);
    const several = commands.filter(({ name }) => asked === "" || name.startsWith(`${asked} `));
    if (command !== undefined || several.length > 0) {
      terminal.out(command === undefined ? helpOfAll(several) : helpOf(command));
      return 0;
    }
    const near = nearest(asked, names);
    const hint = near === undefined ? "see: rimrock help" : `did you mean "${near}"?`;
    failUsage(`there is no command "${asked}": ${hint}`);
  },
});
