import { readdirSync } from "node:fs";
import { getProgramFromFiles } from "typescript-json-schema";
import { expect, test } from "vitest";
import { COMPILER } from "../../worker/protocol/http/schemas.mjs";
import { expectCurrent, table } from "./generated.ts";

const [SDK, COMPOSE, KIT] = ["worker/sdk/", "agent/compose/", "agent/testing/"];

test("the SDK reference has the current signature of every export", async () => {
  const { classes, parts, values, types, data } = referenceOf(
    SDK,
    getProgramFromFiles([`${SDK}index.ts`], COMPILER),
  );
  const composeFiles = [`${COMPOSE}index.ts`, `${COMPOSE}options.ts`];
  const compose = referenceOf(
    COMPOSE,
    getProgramFromFiles(composeFiles, { ...COMPILER, noResolve: true, noLib: true }),
  );
  await expectCurrent(
    "reference/sdk.md",
    [
      "# SDK reference",
      `This page lists what \`rimrock/sdk\` exports. [Writing a framework](../guides/frameworks.md) shows how to install
and use it. Start with [Scheduler](#scheduler) to run tasks, or [Operator](#operator) to manage a cluster.`,
      "## Classes",
      ...classes,
      "## Their base classes and properties",
      ...parts,
      "## Functions and constants",
      ...values,
      "## Types",
      ...types,
      "## Types of messages and definitions",
      table(["export", "meaning"], data),
      "## Compose",
      "`rimrock/compose` exports these. They need Node.js and Docker Compose.",
      ...compose.values,
      ...compose.types,
    ].join("\n\n"),
  );
});

test("the test kit's reference has the current signature of every export", async () => {
  // Following the kit's imports would load the whole master and agent.
  const files = readdirSync(KIT, { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".ts") && !path.startsWith("hosts/"))
    .map((path) => `${KIT}${path}`);
  const program = getProgramFromFiles(files, { ...COMPILER, noResolve: true, noLib: true });
  const { classes, parts, values, types, data } = referenceOf(KIT, program);
  expect(data, "Types of other modules belong into rimrock/sdk").toEqual([]);
  await expectCurrent(
    "reference/testing.md",
    [
      "# Test kit reference",
      `This page lists what \`rimrock/testing\` exports. [Testing your framework](../guides/testing.md) and
[Testing on a real local cluster](../guides/testing.md#on-a-real-local-cluster) show how to use it. Other types are in the
[SDK reference](sdk.md).`,
      "## Classes",
      ...classes,
      ...parts,
      "## Functions",
      ...values,
      "## Types",
      ...types,
    ].join("\n\n"),
  );
});

/** The sections about the exports of a module's index.ts. */
function referenceOf(folder: string, program: ReturnType<typeof getProgramFromFiles>) {
  const checker = program.getTypeChecker();
  const commentOf = (symbol) =>
    symbol
      .getDocumentationComment(checker)
      .map(({ text }) => text)
      .join("");
  const isInModule = (node) => node.getSourceFile().fileName.includes(folder);
  const isClass = (node) => /^(export )?class /.test(node.getText());
  const isHidden = (node) => /^(private |protected |(\w+ )*\*?#)/.test(node.getText());

  /** Without `export`, a function's body and a typed property's initializer. */
  function signatureOf(node): string {
    const hidden = node.body ?? (node.parent.members && node.type && node.initializer);
    const text = node.getText().slice(0, hidden ? hidden.getStart() - node.getStart() : undefined);
    return text.replace(/^export |[\s=]+$/g, "");
  }

  /** Classes that are not exported, but are reached through a property: `operator.services`. */
  const reached = new Map();
  function classOf(node): string {
    const members = node.members.filter((member) => !isHidden(member));
    const bases = (node.heritageClauses ?? []).flatMap(({ types }) => types);
    for (const member of [...bases, ...members]) {
      const [owner] = checker.getTypeAtLocation(member).symbol?.declarations ?? [];
      if (owner && isInModule(owner) && isClass(owner)) reached.set(owner.name.text, owner.symbol);
    }
    const lines = members.flatMap((member) => [
      ...(member.jsDoc ?? []).map((comment) => `  ${comment.getText()}`),
      `  ${signatureOf(member).replace(/;?$/, ";")}`,
    ]);
    const [head] = node.getText().replace("export ", "").split("\n");
    return [head, ...lines, "}"].join("\n");
  }

  function sectionOf([name, symbol]): string {
    const [node] = symbol.declarations;
    const code = isClass(node) ? classOf(node) : signatureOf(node);
    return [`### ${name}`, commentOf(symbol), `\`\`\`ts\n${code}\n\`\`\``]
      .filter(Boolean)
      .join("\n\n");
  }

  const exported = checker
    .getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(`${folder}index.ts`)))
    .map((it) => [it.name, it.valueDeclaration ? it : checker.getAliasedSymbol(it)])
    .sort(([a], [b]) => a.localeCompare(b, "en"));
  const kindOf = ([, { declarations, valueDeclaration }]) => {
    const [node] = declarations;
    if (node.fileName || !(valueDeclaration || isInModule(node))) return "data";
    if (isClass(node)) return "class";
    return valueDeclaration ? "value" : "type";
  };
  const ofKind = (kind: string) => exported.filter((each) => kindOf(each) === kind);
  const classes = ofKind("class").map(sectionOf);
  const parts: string[] = [];
  // Listing a class may reach further ones, which the loop then visits too.
  for (const entry of reached)
    if (!exported.some(([name]) => name === entry[0])) parts.push(sectionOf(entry));
  const data = ofKind("data").map(([name, symbol]) => {
    const isNamespace = symbol.declarations[0].fileName !== undefined;
    const members = isNamespace ? checker.getExportsOfModule(symbol).map((each) => each.name) : [];
    return [`\`${name}\``, isNamespace ? `Namespace: ${members.join(", ")}` : commentOf(symbol)];
  });
  const [values, types] = [ofKind("value").map(sectionOf), ofKind("type").map(sectionOf)];
  return { classes, parts, values, types, data };
}
