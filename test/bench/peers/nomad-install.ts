/** Installs Nomad from conda-forge, once, beside the programs of the real workloads. */
import { spawnSync } from "node:child_process";
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CACHE } from "../../workloads/install.ts";

const NOMAD_VERSION = "1.11.3";

/** Returns the path of the executable, without running it. */
export function installNomad(): string {
  const prefix = join(CACHE, `nomad-${NOMAD_VERSION}`);
  const stamp = join(prefix, "installed");
  if (!existsSync(stamp)) {
    rmSync(prefix, { recursive: true, force: true });
    const source = ["--override-channels", "-c", "conda-forge", `nomad=${NOMAD_VERSION}`];
    const { error, status, stdout, stderr } = spawnSync(
      "micromamba",
      ["create", "-qy", "-p", prefix, ...source],
      { encoding: "utf8" },
    );
    if (error)
      throw new Error(
        `peers installs Nomad with micromamba, which cannot be started: ${error.message}. ` +
          "Put it on the PATH; see https://mamba.readthedocs.io, or take bin/micromamba from conda-forge's package micromamba.",
      );
    if (status !== 0) throw new Error(`installing Nomad failed:\n${stdout}${stderr}`);
    writeFileSync(stamp, "");
  }
  return join(prefix, "bin/nomad");
}
