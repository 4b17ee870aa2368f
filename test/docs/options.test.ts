/** The options of the agent, its installer and a deployment, from their help and declarations. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { HELP as DEPLOY_HELP } from "../../agent/deploy/options.ts";
import { helpText } from "../../agent/options/table.ts";
import { installScript } from "../../worker/http/install-script.ts";
import { defined } from "../../worker/std/assert.ts";
import { expectCurrent, table } from "./generated.ts";

const VARIABLE_FILES = [
  "config/config.ts",
  "config/access.ts",
  "history/settings.ts",
  "config/output.ts",
];

const block = (text: string): string => `\`\`\`text\n${text.trim()}\n\`\`\``;

test("agent-options.md has the help of the agent and of its installer", async () => {
  const script = installScript({ controlPlane: "", digest: "" });
  const usage = defined(
    /usage\(\) \{\n.*<<END\n([\s\S]*?)\nEND/.exec(script)?.[1],
    "it has a help",
  );
  await expectCurrent(
    "reference/agent-options.md",
    `# Agent options

[Agents](../guides/agents.md) explains how to install and run an agent.

## rimrock-agent

${block(helpText())}

## The installer

${block(usage.replaceAll("$control_plane", "https://rimrock.example.com"))}`,
  );
});

test("deployment-options.md has the flags of a deployment, and every variable", async () => {
  const variables = VARIABLE_FILES.flatMap(variablesIn);
  expect(variables.filter(([, comment]) => comment === "")).toEqual([]);
  await expectCurrent(
    "reference/deployment-options.md",
    `# Deployment options

[Deploying](../guides/deploying.md) explains how to deploy and [set variables](../guides/deploying.md#variables).

## Flags

${block(DEPLOY_HELP)}

## Variables

${table(["Variable", "Meaning"], variables)}`,
  );
});

/** The fields of the file's interface of variables, each with its doc comment. */
function variablesIn(path: string): [name: string, comment: string][] {
  const source = readFileSync(new URL(`../../worker/${path}`, import.meta.url), "utf8");
  const body = defined(
    /interface \w*Variables\b[\s\S]*?\n\}/.exec(source)?.[0],
    `${path} has variables`,
  );
  return [...body.matchAll(/(?:\/\*\*([\s\S]*?)\*\/\s*)?readonly (\w+)/g)].map(
    ([, comment = "", name]) => [`\`${name}\``, comment.replace(/\n\s*\*/g, "").trim()],
  );
}
