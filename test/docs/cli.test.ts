import { test } from "vitest";
import { commands } from "../../agent/cli/commands/index.ts";
import { flagLines, helpOf } from "../../agent/cli/toolkit/command-line/help.ts";
import { groupCommands } from "../../agent/cli/toolkit/command-line/help-groups.ts";
import { GLOBAL_FLAGS } from "../../agent/cli/toolkit/command-line/parse.ts";
import { expectCurrent, table } from "./generated.ts";

test("the CLI reference has the current help of every command", async () => {
  const groups = groupCommands(commands);
  const globalFlags = flagLines(GLOBAL_FLAGS).join("\n");
  const link = ({ name }) => `[${name}](#rimrock-${name.replaceAll(" ", "-")})`;
  const sections = groups.flatMap((group) => [
    `## ${group.title}`,
    ...group.commands.map((command) => {
      const help = helpOf(command).replace(`Global flags:\n${globalFlags}\n\n`, "");
      return `### rimrock ${command.name}\n\n\`\`\`text\n${help}\`\`\``;
    }),
  ]);
  await expectCurrent(
    "reference/cli.md",
    [
      "# CLI reference",
      `This page has the help of every command, as \`rimrock COMMAND --help\` prints it.
[Using the CLI](../guides/commands.md) explains what all commands share.`,
      table(
        ["purpose", "commands"],
        groups.map((group) => [group.title, group.commands.map(link).join(", ")]),
      ),
      `## Global flags\n\n\`\`\`text\n${globalFlags}\n\`\`\``,
      ...sections,
    ].join("\n\n"),
  );
});
