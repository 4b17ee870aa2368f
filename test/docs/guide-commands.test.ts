/** The guides use only commands and flags that exist, also where no test can run them. */
import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { commands } from "../../agent/cli/commands/index.ts";
import { parseCommandLine } from "../../agent/cli/toolkit/command-line/parse.ts";

/** The arguments of each `rimrock` command in the page's shell blocks. */
function commandLines(page: string): string[][] {
  const blocks = [...page.matchAll(/^ *```sh\n(.*?)^ *```$/gms)].map(([, text]) => text);
  const script = blocks.join("").replaceAll("\\\n", "");
  const lines = script.matchAll(/(?:^ *|\| |\$\()rimrock ((?:'[^']*'|"[^"]*"|[^\n#|&;<>)])*)/gm);
  return [...lines].map(([, line = ""]) =>
    (line.match(/(?:'[^']*'|"[^"]*"|\S)+/g) ?? []).map((word) => word.replace(/['"]/g, "")),
  );
}

test("a command line ends at a comment or a pipe, and keeps quoted words together", () => {
  const page = "```sh\nrimrock run 'a | b' # c\necho | rimrock secret set d | cat\n```";
  expect(commandLines(page)).toEqual([
    ["run", "a | b"],
    ["secret", "set", "d"],
  ]);
});

test.for(readdirSync("docs/guides"))("the CLI accepts the commands of %s", (name) => {
  const problems = commandLines(readFileSync(`docs/guides/${name}`, "utf8")).flatMap((words) => {
    const parsed = parseCommandLine(words, commands, {});
    return parsed.ok ? [] : `rimrock ${words.join(" ")}: ${parsed.error.message}`;
  });
  expect(problems).toEqual([]);
});
