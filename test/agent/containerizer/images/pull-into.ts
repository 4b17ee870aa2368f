/** One image, pulled into a store of its own, to look at. */

import { LayeredTree } from "../../../../agent/containerizer/images/layered-tree.ts";
import type { ImageConfig } from "../../../../agent/containerizer/images/manifest.ts";
import type { ImageSource } from "../../../../agent/containerizer/images/options.ts";
import { Pulls } from "../../../../agent/containerizer/images/pulls.ts";
import { ImageStore } from "../../../../agent/containerizer/images/store.ts";
import { Outward } from "../../../../agent/http-client/outward.ts";
import type { ImageName } from "../../../../worker/protocol/docker/image-name.ts";
import { imageName } from "../../../../worker/protocol/docker/image-name.ts";

const outward = new Outward({ keepAlive: false });

export async function pullInto(
  storeDirectory: string,
  text: string,
  source: ImageSource,
): Promise<{ readonly config: ImageConfig; readonly tree: LayeredTree }> {
  const store = new ImageStore(storeDirectory);
  const pulls = new Pulls(store, {
    ...{ storeDirectory, owner: storeDirectory, source, dockerConfig: "{}", outward },
    stallMs: 10_000,
  });
  const pulled = await pulls.get({
    ...{ name: named(text), spec: { name: text, cached: false }, report: () => {} },
    ...{ signal: new AbortController().signal, sandboxDirectory: storeDirectory },
  });
  if (!pulled.ok) throw new Error(`${text}: ${pulled.error}`);
  const layers = store.layersOf(pulled.value);
  if (layers === undefined) throw new Error(`${text}: a layer is missing`);
  return { config: pulled.value.config, tree: new LayeredTree(layers) };
}

function named(text: string): ImageName {
  const name = imageName(text);
  if (!name.ok) throw new Error(`'${text}' is no image name`);
  return name.value;
}
