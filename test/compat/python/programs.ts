/** Starts Python programs that use the package. */
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { ROOT, startProcess, type TestProcess, textOf, until } from "../../e2e/harness.ts";
import { blocksOf } from "../../e2e/page.ts";

type Env = Readonly<Record<string, string>>;

export const PACKAGE = join(ROOT, "worker/sdk/python");
const FROM_SOURCE = { PYTHONPATH: PACKAGE, PYTHONDONTWRITEBYTECODE: "1" };
const [scheduler = "", claims = "", executor = ""] = blocksOf("docs/guides/python.md", "python");
export const GUIDE = { scheduler, claims, executor };

export function python(args: readonly string[], env: Env = {}): TestProcess {
  const started = startProcess("python3", args, { env: { ...FROM_SOURCE, ...env }, stdio: "pipe" });
  onTestFinished(() => void started.child.kill("SIGKILL"));
  return started;
}

export function startPuppet(url: string, { framework = {}, options = {}, env = {} } = {}) {
  const info = { name: "puppet", user: "", failover_timeout: 300, ...framework };
  const args = [url, JSON.stringify(info), JSON.stringify(options)];
  const started = python([join(ROOT, "test/compat/python/puppet.py"), ...args], env);
  const all = (type: string) =>
    started.out.map((line) => JSON.parse(line)).filter((event) => event.type === type);
  const wait = <T>(what: string, find: () => T) =>
    until(find, { what: () => `${what}:\n${textOf(started)}`, withinMs: 60_000 });
  const nth = (type: string, count = 1) => wait(`${type} ${count}`, () => all(type)[count - 1]);
  let lines = 0;
  const start = (line: string): number => {
    started.child.stdin?.write(`${line}\n`);
    return ++lines;
  };
  return {
    ...{ ...started, all, nth, start },
    /** Resolves with the code of the error that the line raised, if any. */
    run: async (line: string) => (await nth("DONE", start(line))).code,
    state: (state: string) =>
      wait(state, () => all("UPDATE").find(({ status }) => status.state === state)?.status),
    failure: async () => `${await started.ended} ${started.err.at(-1)}`,
  };
}
