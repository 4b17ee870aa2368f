// The command line of the queue in queue.ts.
import { readFileSync } from "node:fs";
import { credentialsFromEnvironment, fileStore } from "rimrock/sdk";
import { type Result, WorkQueue } from "./queue.ts";

function print({ line, attempt, outcome, state, message }: Result): void {
  const prefix = `line ${line}, attempt ${attempt}: ${outcome}`;
  if (outcome === "succeeded") console.log(prefix);
  else if (outcome === "failed") console.log(`${prefix} with ${state}: ${message}`);
  else console.error(`${prefix} after ${state}: ${message}`);
}

try {
  const [file, attempts = "3", ...extra] = process.argv.slice(2);
  if (file === undefined || !/^[1-9]\d{0,5}$/.test(attempts) || extra.length > 0)
    throw new Error("usage: work-queue FILE [ATTEMPTS]");
  const results = await new WorkQueue({
    master: process.env.RIMROCK_MASTER ?? "http://127.0.0.1:5050",
    credentials: credentialsFromEnvironment(process.env),
    store: fileStore(`${file}.state`),
    lines: readFileSync(file, "utf8").split("\n"),
    maxAttempts: Number(attempts),
    onResult: print,
    onDisconnected: (error) => console.error(`reconnecting: ${error.message}`),
  }).run();
  process.exitCode = results.some(({ outcome }) => outcome === "failed") ? 1 : 0;
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 2;
}
