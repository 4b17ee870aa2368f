/** Runs the user's `docker` command, which knows their daemon, context and credentials. */
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf } from "../../system/files.ts";
import { captureProgram } from "../../system/programs.ts";

/** A daemon that is suspended accepts a call, and never responds. */
const TIMEOUT_MS = 60_000;
const WITHOUT_DOCKER = "Without --docker, a cluster on Linux runs plain commands.";

/** Returns the lines of its output. The error is a clause. */
export async function docker(...argv: readonly string[]): Promise<Result<string[], string>> {
  const { code, signal, error, stdout, stderr } = await captureProgram("docker", argv, {
    stdio: ["ignore", "pipe", "pipe"],
    timeout: TIMEOUT_MS,
  });
  if (code === 0) return ok(stdout.split("\n").filter((line) => line !== ""));
  if (error !== undefined)
    return err(errnoOf(error) === "ENOENT" ? "it is not installed" : errnoOf(error));
  return err(signal ? "it did not respond" : stderr.trim().replaceAll("\n", " "));
}

/** Throws if the command fails. */
export async function dockerLines(...argv: readonly string[]): Promise<string[]> {
  const result = await docker(...argv);
  if (result.ok) return result.value;
  throw new Error(`"docker ${argv.slice(0, 2).join(" ")}" failed: ${result.error}`);
}

interface DaemonInfo {
  readonly ServerErrors?: readonly string[];
  readonly OSType?: string;
  readonly CgroupVersion?: string;
  readonly SecurityOptions?: readonly string[] | null;
}

/** Throws unless Docker can run machines. */
export async function checkDocker(): Promise<{ readonly cgroupVersion: string }> {
  const printed = await docker("info", "--format", "{{json .}}");
  // Docker's own JSON. Podman's has none of these fields.
  const info: DaemonInfo = printed.ok ? JSON.parse(printed.value.join("\n")) : {};
  const failure = printed.ok ? info.ServerErrors?.[0] : printed.error;
  if (failure !== undefined)
    throw new Error(
      `cannot use Docker (${failure}). Install and start it, and on Linux join the group docker, ` +
        `so that "docker ps" works without sudo. ${WITHOUT_DOCKER}`,
    );
  if (info.OSType === "windows")
    throw new Error("Docker is set to Windows containers: switch it to Linux containers");
  if (info.SecurityOptions?.includes("name=rootless"))
    throw new Error(
      "rootless Docker cannot run machines, which need cgroups and networks of their own: " +
        `choose a daemon that runs as root, with "docker context use" or DOCKER_HOST. ${WITHOUT_DOCKER}`,
    );
  if (!info.CgroupVersion)
    throw new Error(
      `--docker needs Docker 20.10 or newer, and does not support Podman: install a current Docker. ${WITHOUT_DOCKER}`,
    );
  return { cgroupVersion: info.CgroupVersion };
}
