/**
 * The files of an upgrade: the installed agent, the candidate beside it, and `meta/upgrade.json`.
 *
 * 1. The installed file changes only in `commit`, by one rename. Whatever happens before that, the
 *    next start runs the old agent.
 * 2. Only the release that wrote a record acts on it.
 */
import { createHash } from "node:crypto";
import { readFileSync, renameSync, rmSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import type { ProcessIdentity } from "../containerizer/supervisor/records.ts";
import { ignoreErrors } from "../system/files.ts";
import { writeWholeFile } from "../system/whole-file.ts";

export interface TrialPlan {
  readonly sha256: string;
  /** How long the new agent may take to register, or stay silent afterwards. */
  readonly timeoutMs: number;
  /** How long it must run after it has registered. */
  readonly trialMs: number;
}

export type UpgradeRecord =
  | ({ readonly state: "STAGED" } & TrialPlan)
  | {
      readonly state: "ON_TRIAL";
      readonly guard: ProcessIdentity | undefined;
      readonly candidate?: ProcessIdentity;
    }
  | { readonly state: "FAILED"; readonly why: string };

export function digestOf(data: string | Uint8Array): string {
  return createHash("sha256").update(data).digest("hex");
}

/** `stage`, `write` and `commit` throw file system errors. */
export class Installation {
  readonly file: string;
  /** Of the file as this process found it. */
  readonly sha256: string;
  readonly candidateFile: string;
  readonly #recordFile: string;

  constructor({ file, workDirectory }: { file: string; workDirectory: string }) {
    this.file = file;
    this.sha256 = digestOf(readFileSync(file));
    // Several agents may run from one file.
    const name = `candidate-${digestOf(workDirectory).slice(0, 8)}.mjs`;
    this.candidateFile = join(dirname(file), name);
    this.#recordFile = join(workDirectory, "meta", "upgrade.json");
  }

  read(): UpgradeRecord | undefined {
    return ignoreErrors(() => {
      const { writer, ...record } = JSON.parse(readFileSync(this.#recordFile, "utf8"));
      return writer === this.sha256 ? record : undefined;
    });
  }

  write(record: UpgradeRecord): void {
    writeWholeFile(this.#recordFile, JSON.stringify({ writer: this.sha256, ...record }));
  }

  stage(text: string): void {
    writeWholeFile(this.candidateFile, text, undefined, statSync(this.file));
  }

  hasCandidate(sha256: string): boolean {
    return ignoreErrors(() => digestOf(readFileSync(this.candidateFile))) === sha256;
  }

  commit(): void {
    renameSync(this.candidateFile, this.file);
    this.clear();
  }

  /** On a full disk only the reason is lost. */
  giveUp(why: string): void {
    this.clear();
    ignoreErrors(() => this.write({ state: "FAILED", why }));
  }

  clear(): void {
    for (const path of [this.candidateFile, `${this.candidateFile}.new`, this.#recordFile]) {
      ignoreErrors(() => rmSync(path));
    }
  }
}
