import { busyboxLayer } from "../agent/containerizer/images/image-lab.ts";
import { digestOf } from "./image-registry.ts";
import { tarOf } from "./tar.ts";

/** BusyBox, as `docker save` would write it, for the folder of an agent's `--docker-registry`. */
export function shellImage(): Buffer {
  const layer = busyboxLayer();
  const config = {
    os: "linux",
    config: { Env: ["PATH=/bin"] },
    rootfs: { diff_ids: [digestOf(layer)] },
  };
  return tarOf([
    { name: "manifest.json", content: JSON.stringify([{ Config: "config", Layers: ["layer"] }]) },
    { name: "config", content: JSON.stringify(config) },
    { name: "layer", content: layer },
  ]);
}
