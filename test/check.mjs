/** `npm run check`: types and lint beside the fast tests. They print nothing unless they fail. */
import { spawn } from "node:child_process";
import { once } from "node:events";

const fast = ["run", "--config", "test/vitest.config.ts", "--project", "fast", "--maxWorkers=100%"];
const tests = spawn("vitest", fast, { stdio: "inherit" });

async function check(script) {
  const child = spawn("npm", ["run", "--silent", script], { stdio: ["ignore", "pipe", "pipe"] });
  const output = [];
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (it) => output.push(it));
  const [code] = await once(child, "close");
  if (code === 0) return true;
  tests.kill();
  console.error(`${Buffer.concat(output)}\n\`npm run ${script}\` failed.`);
  return false;
}

const [[code], ...passed] = await Promise.all([once(tests, "exit"), check("types"), check("lint")]);
// CI takes 1 to mean that the failure is in vitest's results.
process.exitCode = passed.includes(false) ? 2 : (code ?? 2);
