/** Installs the Python drivers, and controls puppet.py. */
import { cpSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import {
  newFolder,
  ROOT,
  startProcess,
  succeed,
  type TestProcess,
  textOf,
  until,
} from "../../e2e/harness.ts";

export const PROGRAMS = join(ROOT, "test/compat/python-mesos");
type Variables = Readonly<Record<string, string>>;

export interface Python {
  /** A copy of the distribution. */
  readonly source: string;
  run(args: readonly string[], env?: Variables): TestProcess;
}

/** Python 2.7 has no venv, so it installs into a user's site folder. */
export async function install(program: string, place: "venv" | "user"): Promise<Python> {
  const [home, source] = [newFolder(), newFolder()];
  cpSync(join(ROOT, "worker/sdk/python-mesos"), source, { recursive: true });
  if (place === "venv") await succeed(startProcess(program, ["-m", "venv", home]));
  const python = place === "venv" ? join(home, "bin/python") : program;
  const run: Python["run"] = (args, env) =>
    startProcess(python, args, { env: { PYTHONUSERBASE: home, ...env }, stdio: "pipe" });
  const files = readdirSync(source);
  await succeed(run(["-m", "pip", "install", ...(place === "user" ? ["--user"] : []), source]));
  // In an installed npm package, the folder is read-only.
  expect(readdirSync(source)).toEqual(files);
  return { source, run };
}

export class Puppet {
  readonly process: TestProcess;
  readonly #seen = new Set<number>();
  #expressions = 0;

  constructor(python: Python, env: Variables) {
    this.process = python.run([join(PROGRAMS, "puppet.py")], env);
  }

  send(expression: string): void {
    this.process.child.stdin?.write(`${expression}\n`);
    this.#expressions++;
  }

  /** Evaluates the expressions, and returns the result of the last. */
  run(...expressions: string[]): Promise<string> {
    for (const expression of expressions) this.send(expression);
    return this.sees(`#${this.#expressions} `);
  }

  /** Starts a driver with these further arguments, and returns its framework's ID. */
  async register(master: string, more = ""): Promise<string> {
    await this.run(`start(u"${master}", ${more})`);
    return this.sees("registered ");
  }

  /** Waits for a line with this start that no earlier call has returned, and returns its rest. */
  sees(start: string): Promise<string> {
    const { out, child } = this.process;
    const look = (): string | undefined => {
      const at = out.findIndex((line, index) => line.startsWith(start) && !this.#seen.has(index));
      this.#seen.add(at);
      return out[at]?.slice(start.length);
    };
    return until(look, {
      what: () => `the scheduler prints "${start}":\n${textOf(this.process)}`,
      unless: () => child.exitCode !== null,
    });
  }

  /** The task's states so far, without repetitions and the optional TASK_STARTING. */
  statesOf(task: string): string[] {
    const start = `update ${task} `;
    const lines = this.process.out.filter((line) => line.startsWith(start));
    const states = new Set(lines.map((line) => line.slice(start.length)));
    return [...states].filter((state) => state !== "TASK_STARTING");
  }
}
