/** The commands of docs/guides/teams.md, each run by the user that its first line names. */
import { readFileSync } from "node:fs";
import { afterAll, expect, test } from "vitest";
import { adminTokenPath } from "../../../agent/dev/root-secret.ts";
import { requirement } from "../../support/require.ts";
import {
  endEverything,
  newFolder,
  ROOT,
  startCluster,
  startProcess,
  succeed,
  textOf,
} from "../harness.ts";
import { codeBlocks, patternOf } from "../page.ts";

const cgroups = requirement("cgroups");

afterAll(endEverything);

test.skipIf(cgroups.missing)(
  cgroups.title("a colleague runs confined tasks in one role, until the token is revoked"),
  async () => {
    const { url, dataDir } = await startCluster({
      args: ["--containerizer", "cgroups"],
      env: { RIMROCK_OPEN: "no" },
    });
    const users = {
      "# As an operator": {
        XDG_CONFIG_HOME: newFolder(),
        RIMROCK_MASTER: url,
        RIMROCK_TOKEN: readFileSync(adminTokenPath(dataDir), "utf8").trim(),
      },
      "# As the colleague": { XDG_CONFIG_HOME: newFolder() },
    };
    const cwd = newFolder();
    let token = "";
    const run = async (commands: string): Promise<string> => {
      const script = commands
        .replace("https://rimrock.example.com", url)
        .replace("echo TOKEN", `echo ${token}`)
        .replace(/ +# fails$/gm, " && exit 99");
      const prelude = `exec 2>&1; rimrock() { "${process.execPath}" "${ROOT}/agent/bin/rimrock.mjs" "$@"; }`;
      const env = users[commands.split("\n")[0]];
      const shell = startProcess("bash", ["-ec", `${prelude}\n${script}\ntrue`], { cwd, env });
      return textOf(await succeed(shell));
    };
    let output = "";
    for (const { language, text } of codeBlocks("docs/guides/teams.md")) {
      if (language === "sh") output = await run(text);
      else expect(output).toMatch(patternOf(text.trim().split("\n")));
      token = /echo (eyJ\S+)/.exec(output)?.[1] ?? token;
    }
    expect(output).toMatch(/^physics /m);
    expect(await run("# As the colleague\nrimrock whoami # fails")).toContain("revoked");
  },
  240_000,
);
