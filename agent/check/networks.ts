/** Checks the networks that containers can join without Docker. */

import { describeNetworks } from "../../worker/protocol/networks.ts";
import { readNetworks, reportedNetworks } from "../containerizer/network/networks.ts";
import type { Check } from "./machine.ts";

export const networksCheck: Check = {
  title: "networks",
  run: ({ config }) => {
    if (config.containerizer !== "cgroups") {
      const detail = "only Docker containers can use bridge mode and named networks";
      return { state: "LACKING", detail, advice: "other tasks need --containerizer cgroups" };
    }
    const found = readNetworks(config.networks);
    const networks = reportedNetworks(found);
    const isFine = found.skipped.length === 0 && networks.every(({ problem }) => !problem);
    const detail = [describeNetworks(networks), ...found.skipped].join(". ");
    return isFine ? { state: "OK", detail } : { state: "LACKING", detail };
  },
};
