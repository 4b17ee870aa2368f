/** The process of `npm run deploy`. It runs in the root of the checkout. */

import { existsSync } from "node:fs";
import { createInterface } from "node:readline/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { safeText } from "../cli/toolkit/terminal/safe-terminal.ts";
import { waitForFarHosts } from "../http-client/proxy.ts";
import { openTransport } from "../http-client/transport.ts";
import { checkDeployment } from "./check.ts";
import { runDeploy } from "./deploy.ts";
import { installedWrangler } from "./wrangler.ts";

/** Returns the exit code. */
export function main(commit: string | undefined): Promise<number> {
  // Wrangler reads these too. A variable that is already set wins.
  for (const file of [".env.local", ".env"].filter(existsSync)) process.loadEnvFile(file);
  waitForFarHosts();
  // A reader that leaves (`| head`) must not end the process before the token is saved.
  for (const stream of [process.stdout, process.stderr]) stream.on("error", () => {});
  const say = (text: string): void =>
    void process.stdout.write(`${safeText(text, { colour: false })}\n`);
  return runDeploy(process.argv.slice(2), {
    environment: process.env,
    wrangler: installedWrangler(commit, say),
    openTransport,
    check: checkDeployment,
    say,
    warn: (text) => process.stderr.write(`${safeText(text, { colour: false })}\n`),
    ask: process.stdin.isTTY && process.stderr.isTTY ? ask : undefined,
    sleep,
  });
}

function ask(question: string): Promise<string | undefined> {
  const lines = createInterface({ input: process.stdin, output: process.stderr });
  return new Promise<string | undefined>((resolve) => {
    lines.once("close", () => resolve(undefined));
    lines.question(question).then(resolve, () => resolve(undefined));
  }).finally(() => lines.close());
}
