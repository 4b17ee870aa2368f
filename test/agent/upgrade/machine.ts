/** An installation in a temporary folder, whose releases are small scripts. */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished, vi } from "vitest";
import type { Posted } from "../../../agent/host/link/poster.ts";
import { Installation } from "../../../agent/upgrade/installation.ts";
import { Upgrader } from "../../../agent/upgrade/upgrader.ts";

export function machine(obstacle?: string) {
  const workDirectory = mkdtempSync(join(tmpdir(), "rimrock-upgrade-"));
  onTestFinished(() => rmSync(workDirectory, { recursive: true }));
  const folder = join(workDirectory, "opt");
  for (const path of [folder, join(workDirectory, "meta")]) mkdirSync(path);
  const file = join(folder, "agent.mjs");
  writeFileSync(file, "old");
  const start = () => ({
    installation: new Installation({ file, workDirectory }),
    invocation: { nodeArgs: [], args: [], env: {} },
    obstacle,
    log: () => {},
  });
  const files = () => readdirSync(folder).map((name) => readFileSync(join(folder, name), "utf8"));
  return { file, start, files };
}

export function upgraderOn({ start }: ReturnType<typeof machine>, download: Posted) {
  const [post, restart] = [vi.fn(async () => download), vi.fn(() => true)];
  const upgrader = new Upgrader({ ...start(), poster: { post }, restart });
  const status = () => JSON.parse(String(upgrader.answer({}).body));
  const failure = () => vi.waitUntil(() => status().failure, { timeout: 30_000, interval: 5 });
  const begin = (sha256: string) => upgrader.answer({ start: { sha256 } });
  return { begin, post, restart, status, failure };
}
