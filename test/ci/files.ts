/** Lists files of the checkout in the working directory, by their relative paths. */
import { execFileSync } from "node:child_process";

export function git(...args: string[]): string[] {
  const output = execFileSync("git", args, { encoding: "utf8", maxBuffer: 2 ** 26, stdio: "pipe" });
  return output.split("\0").filter(Boolean);
}

/** Includes uncommitted, untracked and deleted files. */
export function changedSince(commit: string): string[] {
  return [
    ...git("diff", "--name-only", "--no-renames", "-z", commit, "--"),
    ...git("ls-files", "--others", "--exclude-standard", "-z"),
  ];
}

/** What Git tracks or would add. Without `patterns`, all of it. */
export function listFiles(...patterns: string[]): string[] {
  return git("ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", ...patterns);
}
