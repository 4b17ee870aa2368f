/** What the tests of the installed package share. */
import { execFileSync } from "node:child_process";
import { cpSync, existsSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import {
  newFolder,
  ROOT,
  says,
  startProcess,
  type TestProcess,
  textOf,
  until,
} from "../harness.ts";

export function useRegistry(): void {
  process.env.NODE_EXTRA_CA_CERTS = process.env.REGISTRY_CA_CERTS;
  // `npm ci` has filled the cache.
  process.env.npm_config_prefer_offline = "true";
}

/** Starts a cluster with `command`, runs a task on it, and returns its URL. */
export async function serve(
  command: readonly string[],
  folder: string,
  ...flags: string[]
): Promise<string> {
  const [program = "", ...before] = command;
  const call = (...args: string[]): TestProcess =>
    startProcess(program, [...before, ...args], { cwd: folder });
  const started = call("start", "--port", "0", "--agents", "1", ...flags);
  const url = await until(() => /runs at (http:\S+),/.exec(textOf(started))?.[1], {
    what: () => `the installed cluster is up:\n${textOf(started)}`,
    // npx may have to install the package and workerd first.
    withinMs: 90_000,
    unless: () => started.child.exitCode !== null,
  });
  await says(started, /Press Ctrl-C/);
  const isGlobal = program.endsWith("/bin/rimrock");
  expect(textOf(started)).toContain(`\n  ${isGlobal ? "" : "npx "}rimrock agent list`);
  const run = call(
    ...["run", "--master", url, "--cpus", "0.1", "--mem", "32"],
    ...["--", "sh", "-c", "echo hi from a package; exit 3"],
  );
  expect(await run.ended, textOf(run)).toBe(3);
  expect(run.out).toContain("hi from a package");
  expect(existsSync(join(folder, ".rimrock"))).toBe(true);
  return url;
}

/** The sources as they are now, committed to a repository of their own. */
export function repository(): string {
  const folder = newFolder();
  const git = (cwd: string, ...args: readonly string[]): string =>
    execFileSync("git", ["-c", "user.name=test", "-c", "user.email=test@localhost", ...args], {
      cwd,
      encoding: "utf8",
    });
  const files = git(ROOT, "ls-files", "-z", "--cached", "--others", "--exclude-standard");
  for (const file of files.split("\0")) {
    if (file !== "" && existsSync(join(ROOT, file))) cpSync(join(ROOT, file), join(folder, file));
  }
  git(folder, "init", "--quiet");
  git(folder, "add", "--all");
  git(folder, "commit", "--quiet", "--message", "As it is");
  return folder;
}
