/**
 * The same framework in each language, called as `PROGRAM MASTER_URL COUNT FILE`.
 *
 * It runs COUNT tasks of 0.01 CPUs and 8 MB, as many as fit on each offer. Task N appends N to
 * FILE. It launches a number again only after TASK_LOST, TASK_DROPPED, TASK_UNKNOWN or TASK_GONE,
 * and prints `finished N` for each TASK_FINISHED that its library delivers. It tears down when all
 * have finished, and exits with 1 after any error. Its role is ROLE, or `*`.
 */
import { join } from "node:path";
import { newFolder, ROOT, startProcess, succeed } from "../../e2e/harness.ts";
import { buildCpp } from "../cpp/build.ts";
import { BUILD } from "../java/programs.ts";

const HERE = join(ROOT, "test/compat/contract");

/** Each builds its program, and returns the command. */
export const PROGRAMS = {
  TypeScript: async () => [
    ...[process.execPath, "--import", join(ROOT, "test/support/load-typescript.mjs")],
    join(HERE, "framework.ts"),
  ],
  Python: async () => [
    ...["env", `PYTHONPATH=${join(ROOT, "worker/sdk/python")}`],
    ...["python3", "-B", "-u", join(HERE, "framework.py")],
  ],
  Java: async () => {
    const folder = newFolder();
    await succeed(startProcess(process.execPath, [BUILD, folder]));
    const names = ["rimrock-mesos.jar", "lib/mesos.jar", "lib/protobuf-java.jar", "."];
    const classes = ["-cp", names.map((name) => join(folder, name)).join(":")];
    await succeed(startProcess("javac", [...classes, "-d", folder, join(HERE, "Framework.java")]));
    return ["java", "-XX:TieredStopAtLevel=1", ...classes, "Framework"];
  },
  "C++": async () => [join(await buildCpp("framework"), "framework")],
};
