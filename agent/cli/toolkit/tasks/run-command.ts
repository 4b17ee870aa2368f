/** Reads the flags that describe the task of a run or a job, such as its image and files. */

import { GPU_SHARE } from "../../../../worker/protocol/agents/gpu-attributes.ts";
import { GPU_MODEL_LENGTH } from "../../../../worker/protocol/claim-limits.ts";
import type { CommonFields } from "../../../../worker/protocol/common-fields.ts";
import type { RunVolume } from "../../../../worker/protocol/runs/runs.ts";
import { deviceKindProblem } from "../../../../worker/sdk/placement/gpus.ts";
import { isTaskName, NAME_RULE } from "../../../../worker/sdk/run-task.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import type { Flags, FlagValues } from "../command.ts";
import { parseEach } from "../command-line/parse.ts";
import { secretFlags } from "./run-secrets.ts";

export const taskFlags = {
  gpus: { kind: "integer", placeholder: "N", help: "GPUs per task", minimum: 0 },
  "gpu-model": {
    kind: "text",
    placeholder: "TEXT",
    help: "use only GPUs whose name contains TEXT, such as a100; implies --gpus 1",
  },
  "gpu-memory": {
    kind: "size",
    placeholder: "SIZE",
    help: "use only GPUs with at least this much memory, such as 40G; implies --gpus 1",
    minimum: 1,
  },
  device: {
    kind: "texts",
    placeholder: "KIND[:COUNT]",
    help: "give each task devices of a kind that agents offer, such as example.com/fuse",
  },
  env: {
    kind: "texts",
    short: "e",
    placeholder: "K=V",
    help: "set an environment variable in the task",
  },
  file: {
    kind: "texts",
    placeholder: "PATH[:NAME]",
    help: "copy a local file or folder into the task's sandbox, optionally as NAME",
  },
  image: {
    kind: "text",
    placeholder: "IMAGE",
    help: "container image to run the command in, like alpine:3",
  },
  volume: {
    kind: "texts",
    short: "v",
    placeholder: "HOST:CONTAINER[:ro]",
    help: "mount a directory of the agent's machine into the task",
  },
  ...secretFlags,
  user: {
    kind: "text",
    short: "u",
    placeholder: "USER",
    help: 'user to run as (default: the agent\'s user; "nobody" under strict isolation)',
  },
} as const satisfies Flags;

export function deviceFields(values: FlagValues<typeof taskFlags>): Result<CommonFields, string> {
  const { "gpu-model": gpuModel, "gpu-memory": gpuMemory } = values;
  const isChosen = gpuModel !== undefined || gpuMemory !== undefined;
  const hasShare = values.device.some((text) => text.split(":")[0] === GPU_SHARE);
  const { gpus = isChosen && !hasShare ? 1 : undefined } = values;
  if (isChosen && !hasShare && gpus === 0)
    return err("--gpu-model and --gpu-memory conflict with --gpus 0");
  if (gpuModel === "" || (gpuModel ?? "").length > GPU_MODEL_LENGTH)
    return err(`--gpu-model must have 1 to ${GPU_MODEL_LENGTH} characters, such as a100`);
  const devices = new Map<string, number>();
  for (const text of values.device) {
    const [kind = "", count = "1"] = text.split(/:(.*)/);
    const problem = /^[1-9]\d{0,5}$/.test(count)
      ? deviceKindProblem(kind)
      : "has an invalid count; use KIND or KIND:COUNT, with a count of 1 or more";
    if (problem !== undefined) return err(`--device "${text}" ${problem}`);
    devices.set(kind, (devices.get(kind) ?? 0) + Number(count));
  }
  return ok({
    gpus,
    gpuModel,
    gpuMemory,
    devices: devices.size > 0 ? Object.fromEntries(devices) : undefined,
  });
}

export function imageOf(
  image: string | undefined,
  secret: string | undefined,
): Result<string | undefined, string> {
  if (image === undefined && secret) return err("--image-secret requires --image");
  return image === ""
    ? err("--image must not be empty; specify an image like alpine:3")
    : ok(image);
}

export function volumeOf(text: string): Result<RunVolume, string> {
  const [hostPath = "", containerPath = "", mode = "rw", extra] = text.split(":");
  if (containerPath === "" || extra !== undefined || (mode !== "ro" && mode !== "rw")) {
    return err(`--volume "${text}" is invalid: use HOST:CONTAINER or HOST:CONTAINER:ro`);
  }
  if (!hostPath.startsWith("/")) {
    return err(`--volume "${text}": HOST must be an absolute path on the agent's machine`);
  }
  return ok({ hostPath, containerPath, mode: mode === "ro" ? "RO" : "RW" });
}

export function taskName(given: string | undefined): Result<string | undefined, string> {
  if (given === undefined || isTaskName(given)) return ok(given);
  return err(`--name "${given}" is not a valid task name; allowed: ${NAME_RULE}`);
}

export function pairs(flag: string, texts: readonly string[]) {
  return parseEach(texts, (text) => {
    const equals = text.indexOf("=");
    if (equals <= 0) return err(`--${flag} "${text}" is invalid: use --${flag} NAME=VALUE`);
    return ok([text.slice(0, equals), text.slice(equals + 1)] as const);
  });
}
