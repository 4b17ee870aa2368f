/** A program that has only the installed package deploys the shop, and retires its machine. */
import { readdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { newFolder, ROOT, startProcess, succeed } from "../e2e/harness.ts";
import { repository, useRegistry } from "../e2e/packaging/package-steps.ts";
import { TestBed } from "../network/bed.ts";
import { requirement } from "../support/require.ts";
import { setUpLaptop } from "./laptop.ts";

const needs = ["test-bed", "compose", "django-app", "wireguard"].map(requirement);
const title = needs.reduce((text, need) => need.title(text), "a program with the npm package");

const PREAMBLE = `
import { applyCompose } from "rimrock/compose";
import { credentialsFromEnvironment, Operator, planRetirement, SchedulerError } from "rimrock/sdk";
const operator = new Operator({ master: process.env.RIMROCK_MASTER, credentials: credentialsFromEnvironment(process.env) });
`;
const APPLY = `
const error = await applyCompose(operator, { files: ["none.yaml"] }).catch((it) => it);
const { deployment } = await applyCompose(operator, { files: ["/srv/shop/compose.yaml"] });
console.log(SchedulerError.is(error, "REFUSED"), deployment.state);
`;
const RETIRE = `
const machineOfDb = async () => (await operator.services.get("/shop/db")).instances[0].hostname;
const from = await machineOfDb();
// The published port moves with the project.
const ask = (path, init) => Promise.any(JSON.parse(process.argv[2]).map(async (address) => {
  const response = await fetch(\`http://\${address}:8000\${path}\`, { ...init, signal: AbortSignal.timeout(5_000) });
  return response.ok ? await response.text() : Promise.reject();
}));
const acknowledged = [];
let rows = 0;
async function write() {
  const body = \`row\${++rows}\`;
  await ask("/add", { method: "POST", body }).then(() => acknowledged.push(body), () => {});
  await new Promise((resolve) => setTimeout(resolve, 100));
}
async function writeRows(count) {
  for (const end = acknowledged.length + count; acknowledged.length < end; ) await write();
}
await writeRows(10);
let isRetiring = true;
const writer = (async () => { while (isRetiring) await write(); })();
try {
  await (await planRetirement(operator, { agent: from }, { onProgress: console.error })).run();
} finally {
  isRetiring = false;
}
await writer;
await writeRows(10);
const stored = (await ask("/")).split(/[ ,]/);
const lost = acknowledged.filter((row) => !stored.includes(row));
console.log(JSON.stringify({ from, to: await machineOfDb(), count: acknowledged.length, lost }));
`;

describe.skipIf(needs.some(({ missing }) => missing))(title, { timeout: 900_000 }, () => {
  const bed = new TestBed({ reboots: true });
  const run = (code: string, argument = "") => {
    bed.control.write("/srv/program/main.mjs", PREAMBLE + code);
    return bed.sh(`cd /srv/program; ${process.execPath} main.mjs '${argument}'`);
  };

  beforeAll(async () => {
    useRegistry();
    await bed.open();
    await setUpLaptop(bed);
    const [cwd, packed, prefix] = [repository(), newFolder(), newFolder()];
    symlinkSync(join(ROOT, "node_modules"), join(cwd, "node_modules"));
    await succeed(startProcess("npm", ["pack", "--pack-destination", packed], { cwd }));
    // The program starts no cluster, so it needs no binary of workerd or esbuild.
    const flags = ["--omit=optional", "--ignore-scripts", "--prefix", prefix];
    await succeed(startProcess("npm", ["install", ...flags, join(packed, readdirSync(packed)[0])]));
    await succeed(startProcess("cp", ["-r", prefix, bed.control.pathOf("/srv/program")]));
  }, 600_000);
  afterAll(() => bed.close());

  test("no acknowledged row is lost", async () => {
    expect(await run(APPLY)).toBe("true succeeded");
    const nodes = bed.nodes.map(({ address }) => address);
    const { from, to, count, lost } = JSON.parse(await run(RETIRE, JSON.stringify(nodes)));
    expect([lost, count >= 20, to === from]).toEqual([[], true, false]);
    expect(await bed.sh("rimrock agent list")).not.toContain(from);
  });
});
