/** The field `files` as the API takes it: names with their content. */

import * as v from "valibot";
import { DIGEST } from "../../protocol/files/blobs.ts";
import {
  archiveParts,
  bytesOfFiles,
  FILE_NAME_BYTES,
  FILES_BYTES,
  FILES_MAX,
  LARGE_FILES_ADVICE,
} from "../../protocol/files/task-files.ts";
import type { RunFile } from "../../protocol/runs/runs.ts";
import { isInSandbox, isOutputFile } from "../../sdk/run-task.ts";
import { formatBytes, formatNumber } from "../../std/readable.ts";
import type { Problems } from "./refusal.ts";
import { fields, flag, listOf, textThat } from "./schema.ts";

const entries = {
  name: v.pipe(
    textThat(
      (given) => isInSandbox(given) && !isOutputFile(given.split("/", 1).join()),
      "must be a relative path inside the sandbox, other than stdout and stderr",
    ),
    v.maxBytes(FILE_NAME_BYTES, `must not be longer than ${FILE_NAME_BYTES} bytes`),
  ),
  executable: v.optional(flag),
  extract: v.optional(flag),
};
const file = fields({
  ...entries,
  base64: textThat(
    (data) => data.length % 4 === 0 && /^[A-Za-z\d+/]*={0,2}$/.test(data),
    "must be base64",
  ),
});
const uploaded = fields({
  ...entries,
  digest: textThat((text) => DIGEST.test(text), "must be sha256: and 64 hexadecimal digits"),
});

const localPath = v.never(
  "is a path, which the cluster cannot read; give the definition to the rimrock command as a file, or send the content as {name, base64}",
);

export const files = listOf(
  v.lazy((given) => {
    if (typeof given === "string") return localPath;
    return "digest" in Object(given) ? uploaded : file;
  }),
  FILES_MAX,
);

/** `mounts` are the paths of the task's volumes, which would hide a file. */
export function* fileProblems(given: readonly RunFile[], mounts: readonly unknown[]): Problems {
  const names = given.map(({ name }) => name);
  for (const [index, name] of names.entries()) {
    const isAbove = (path: unknown): boolean => name.startsWith(`${path}/`);
    if (names.indexOf(name) < index)
      yield ["/files", `must have different names, but two are named '${name}'`];
    const parent = names.find(isAbove);
    if (parent !== undefined)
      yield ["/files", `'${parent}' cannot be both a file and the folder of '${name}'`];
    const mount = mounts.find((path) => path === name || isAbove(path));
    if (mount !== undefined)
      yield ["/files", `'${name}' conflicts with the volume at '${mount}'; choose another name`];
  }
}

/** In Compose, `./NAME` is on the user's computer. Here it would be an empty folder unless sent. */
export function* sentMountProblems(
  given: readonly RunFile[],
  volumes: readonly object[],
): Problems {
  for (const [index, volume] of volumes.entries()) {
    const hostPath = "hostPath" in volume ? String(volume.hostPath) : "";
    if (!hostPath.startsWith("./")) continue;
    const path = hostPath.slice(2).replace(/\/$/, "");
    const isSent = ({ name }: RunFile): boolean => {
      const sent = archiveParts(name)?.path;
      const mayHold = sent === "." || (sent !== undefined && path.startsWith(`${sent}/`));
      return mayHold || `${sent ?? name}/`.startsWith(`${path}/`);
    };
    if (isInSandbox(path) && given.some(isSent)) continue;
    yield [
      `/volumes(${index})`,
      `'${hostPath}' is not in 'files'; list it there, or mount an absolute path on the agent`,
    ];
  }
}

export function* fileSizeProblems(given: readonly RunFile[], kind: "service" | "job"): Problems {
  const [bytes, limit] = [bytesOfFiles(given), FILES_BYTES[kind]];
  if (bytes <= limit) return;
  const sizes = `total ${formatNumber(bytes)} bytes, but the limit for a ${kind} is ${formatBytes(limit)}`;
  yield ["/files", `${sizes}; ${LARGE_FILES_ADVICE}`];
}
