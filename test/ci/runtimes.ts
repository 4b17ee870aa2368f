/** The users and runtimes that CI tests besides its own. `folder` is where `.ci/run` put them. */
import { statSync } from "node:fs";
import { join } from "node:path";
import type { Runtime } from "./run-tests.ts";

/** Root's variables would name folders that this user cannot read. */
export function ordinaryUser(folder: string): Runtime {
  const cwd = join(folder, "user-checkout");
  const { uid, gid } = statSync(cwd);
  const { CI, NO_COLOR, TMPDIR, WRANGLER_SEND_METRICS, RIMROCK_USER_HOME: HOME } = process.env;
  const PATH = `${folder}/oldest-node/bin:/usr/local/bin:/usr/bin:/bin`;
  const env = { CI, NO_COLOR, TMPDIR, WRANGLER_SEND_METRICS, HOME, PATH };
  return { name: "ordinary user, oldest Node", options: { cwd, uid, gid, env } };
}

/** See `support/repetitions.ts`. */
export function allCases(): Runtime {
  return { name: "all cases", options: { env: { ...process.env, RIMROCK_CASES: "all" } } };
}

export function installerNode(folder: string): Runtime {
  const PATH = `${folder}/installer-node/node_modules/.bin:${process.env.PATH}`;
  return { name: "installer's Node", options: { env: { ...process.env, PATH } } };
}
