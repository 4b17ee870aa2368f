/** A control plane without the local proxy or agents, for any release's Worker. */
import { join } from "node:path";
import { bundleIntoCache } from "../../agent/dev/bundle.mjs";
import {
  type ControlPlane,
  type ControlPlaneOptions,
  startControlPlane,
} from "../../agent/dev/control-plane.ts";

export async function startBareControlPlane(
  options: Omit<ControlPlaneOptions, "miniflareScript">,
): Promise<ControlPlane> {
  const miniflareScript = join(await bundleIntoCache(), "miniflare/index.cjs");
  return await startControlPlane({ ...options, miniflareScript });
}
