/**
 * `npm run installed`: installs the agent under a real systemd in a virtual machine, reboots, and
 * uninstalls it. It takes minutes, so it is not part of `npm test`. Needs QEMU, cpio and busybox as
 * the tests do, and Debian's mmdebstrap. `npm run installed -- server` follows the self-hosting
 * guide instead.
 */
import { copyFile, readFile, writeFile } from "node:fs/promises";
import { brotliDecompressSync } from "node:zlib";
import { bundleIntoCache } from "../../../agent/dev/bundle.mjs";
import { packNode } from "../../support/node-mirror.ts";
import { type Guest, runMachine } from "./machine.ts";
import { rules as agentRules } from "./rules.ts";
import { installPackage, SERVER_RULES } from "./server.ts";

const TIMEOUT_MS = 2_400_000;

const isServer = process.argv[2] === "server";
const rules = isServer ? Object.values(SERVER_RULES) : agentRules.map(({ rule }) => rule);
const guest: Guest = isServer
  ? { program: "test/agent/installed/server-guest.ts", hasNode: true, prepare: installPackage }
  : {
      program: "test/agent/installed/guest.ts",
      hasNode: false,
      prepare: async (root) => {
        await copyFile(`${await bundleIntoCache()}/rimrock-agent.mjs`, `${root}/guest/release.mjs`);
        const earlier = await readFile("test/compat/releases/ab29c742-agent.mjs.br");
        await writeFile(`${root}/guest/ab29c742.mjs`, brotliDecompressSync(earlier));
        await writeFile(`${root}/guest/node.sha256`, packNode(`${root}/guest`, process.execPath));
      },
    };

const timer = setTimeout(() => {
  process.stderr.write(`the machine is not done after ${TIMEOUT_MS / 60_000} minutes\n`);
  process.exit(1);
}, TIMEOUT_MS);
const failures = new Map<string, string>();
await runMachine(guest, (line) => {
  const [, json] = /^CHECK (\{.*\})$/.exec(line) ?? [];
  if (json === undefined) return void process.stdout.write(`    ${line}\n`);
  // Printed by guest.ts.
  const { rule, failure, ms } = JSON.parse(json) as { rule: string; failure: string; ms: number };
  failures.set(rule, failure);
  process.stdout.write(`${failure === "" ? "ok    " : "FAILED"} ${rule} (${ms} ms)\n`);
  if (failure !== "") process.stdout.write(`${failure}\n`);
});
clearTimeout(timer);
const untried = rules.filter((rule) => !failures.has(rule));
for (const rule of untried) process.stdout.write(`UNTRIED ${rule}\n`);
const bad = [...failures.values()].filter((failure) => failure !== "").length + untried.length;
process.stdout.write(`${rules.length - bad} of ${rules.length} rules hold\n`);
process.exitCode = bad === 0 ? 0 : 1;
