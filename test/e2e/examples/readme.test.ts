/** The examples of the README and of docs/examples, run against a cluster at another address. */
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Operator } from "../../../worker/sdk/index.ts";
import { requirement } from "../../support/require.ts";
import {
  endEverything,
  newFolder,
  ROOT,
  startCluster,
  startProcess,
  succeed,
  type TestProcess,
  textOf,
  until,
} from "../harness.ts";
import { blocksOf, codeBlocks } from "../page.ts";

const curl = requirement("curl");
const python = requirement("python");
let url: string;
/** Has a copy of docs/examples and of the Python package. */
let root: string;

beforeAll(async () => {
  ({ url } = await startCluster());
  root = newFolder();
  for (const folder of ["docs/examples", "worker/sdk/python"])
    cpSync(join(ROOT, folder), join(root, folder), { recursive: true });
  for (const name of ["quick-start/hello.mjs", "python-framework/framework.py"]) {
    const path = join(root, "docs/examples", name);
    writeFileSync(path, readFileSync(path, "utf8").replace("http://127.0.0.1:5050", url));
  }
});
afterAll(endEverything);

const QUICK_START = "docs/examples/quick-start";

function shell(script: string, directory = "."): TestProcess {
  const options = { cwd: join(root, directory), env: { RIMROCK_MASTER: url } };
  // npx finds the command only inside the repository.
  const command = `"${process.execPath}" "${ROOT}/agent/bin/rimrock.mjs"`;
  return startProcess("sh", ["-ec", script.replaceAll("npx rimrock", command)], options);
}

/** The commands that follow the README's copy of this file. */
function commandsFor(file: string): string {
  const blocks = codeBlocks("README.md").map(({ text }) => text);
  const content = readFileSync(join(ROOT, QUICK_START, file), "utf8");
  expect(blocks).toContain(content);
  return blocks[blocks.indexOf(content) + 1] ?? "";
}

test.skipIf(python.missing)(python.title("the README's service has two instances"), async () => {
  const ran = await succeed(shell(commandsFor("web.yaml"), QUICK_START));
  const [web] = await new Operator({ master: url }).services.endpoints({ id: ["/web"] });
  expect(web?.instances).toHaveLength(2);
  expect(ran.out.join("\n")).toMatch(/http:\/\/web\.localhost:\d+/);
  const addresses = ran.out.slice(-2).map((line) => /127\.0\.0\.1:\d+/.exec(line)?.[0]);
  for (const address of addresses)
    expect(await (await fetch(`http://${address}`)).text()).toContain("stdout");
});

test("the README's job prints the disk usage", async () => {
  const ran = await succeed(shell(commandsFor("disk-usage.yaml"), QUICK_START));
  expect(textOf(ran)).toMatch(/Filesystem +Size/);
});

test("the README's framework runs its task and exits", async () => {
  // `npm run build` would replace dist/, which other tests use. The package's test runs it.
  const [built, ...commands] = commandsFor("hello.mjs").split("\n");
  expect(built).toMatch(/^npm run build\b/);
  cpSync(join(ROOT, "package.json"), join(root, "package.json"));
  const entryPoints = [join(ROOT, "worker/sdk/index.ts")];
  await build({ entryPoints, bundle: true, format: "esm", outfile: join(root, "dist/sdk.mjs") });
  const { out } = await succeed(shell(commands.join("\n"), QUICK_START));
  expect(out).toEqual(["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"]);
});

test.skipIf(python.missing)(python.title("the Python framework runs its task"), async () => {
  const page = "docs/examples/python-framework/README.md";
  const source = readFileSync(join(ROOT, "docs/examples/python-framework/framework.py"), "utf8");
  expect(blocksOf("docs/guides/python.md", "python")).toContain(source);
  const { out } = await succeed(shell(blocksOf(page, "sh").join("")));
  expect([`${out.join("\n")}\n`]).toEqual(blocksOf(page, "text"));
});

// Last, because it never responds to its offers.
test.skipIf(curl.missing)(curl.title("curl lists the agents and receives offers"), async () => {
  const running = shell(blocksOf("docs/examples/curl/README.md", "sh").join(""));
  // The last record does not end with a newline, so it never becomes a line.
  let printed = "";
  running.child.stdout?.on("data", (chunk) => {
    printed += chunk;
  });
  await until(() => printed.includes('"OFFERS"'), { what: () => `an offer:\n${textOf(running)}` });
  expect(printed).toContain('"agent_info"');
});
