/** Checks the networks that containers can join without Docker. */

import { describeNetworks } from "../../worker/protocol/networks.ts";
import { readNetworks, reportedNetworks } from "../containerizer/network/networks.ts";
import { findProgram } from "../containerizer/supervisor/host-tools.ts";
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
    if (networks.some(({ maps_ports }) => maps_ports) && !findProgram("conntrack")) {
      const advice =
        "install conntrack; without it, UDP clients of an ended task's mapped port may not reach " +
        "the next task on that port";
      return { state: "LACKING", detail: `${detail}. The program conntrack is missing`, advice };
    }
    return isFine ? { state: "OK", detail } : { state: "LACKING", detail };
  },
};
