/** Starts a gang with a launcher on one real agent, as the runs framework would. */
import { randomUUID } from "node:crypto";
import { chmodSync, readFileSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { withLauncher } from "../../../worker/frameworks/runs/launcher.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { unusedPort } from "../../support/unused-port.ts";
import { type FakeMaster, taskOf } from "../host/fake-master.ts";

export interface GangSettings {
  readonly size?: number;
  /** Only so many members are launched. */
  readonly launched?: number;
  readonly env?: Readonly<Record<string, string>>;
  readonly user?: string;
  readonly task?: Partial<mesos.TaskInfo>;
}

/** Each member has 2 CPUs, and its index in `RIMROCK_MEMBER_INDEX`. */
export async function startGang(
  { master, workDirectory }: { readonly master: FakeMaster; readonly workDirectory: string },
  value: string,
  { size = 2, launched = size, env, user, task }: GangSettings = {},
) {
  chmodSync(workDirectory, 0o755);
  const [name, secret] = [randomUUID().slice(0, 8), randomUUID()];
  const members = [];
  while (members.length < size)
    members.push({ address: "127.0.0.1", port: await unusedPort(), cpus: 2 });
  const idOf = (index: number): string => `${name}.${index}`;
  for (let index = 0; index < launched; index++) {
    const all = { ...env, RIMROCK_MEMBER_INDEX: String(index) };
    const variables = Object.entries(all).map(([name, value]) => ({ name, value }));
    const command = { value, user, environment: { variables } };
    const plain = { ...taskOf(idOf(index), value), ...task, command };
    master.run(idOf(index), value, withLauncher(plain, { members, index, secret }));
  }
  const executors = join(workDirectory, "slaves/test-S0/frameworks/f1/executors");
  const sandboxOf = (index: number): string =>
    realpathSync(join(executors, idOf(index), "runs/latest"));
  const read = (index: number, file: string): string =>
    readFileSync(join(sandboxOf(index), file), "utf8");
  /** Waits for member 0. */
  const end = async () => {
    const isOver = (state: string): boolean => /FINISHED|FAILED|KILLED/.test(state);
    const state = await master.until(
      "the end",
      () => master.statesOf(idOf(0)).find(isOver),
      30_000,
    );
    const { message } = await master.state(idOf(0), state);
    return { state, message, stdout: read(0, "stdout"), stderr: read(0, "stderr") };
  };
  return { members, secret, idOf, sandboxOf, read, end };
}
