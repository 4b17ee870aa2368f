import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import type { Workload } from "../workload.ts";

export const ray: Workload = {
  name: "ray",
  machines: 2,
  async prove(site) {
    // This process's network namespace is the machines' only gateway, and leads nowhere.
    const iptables = (line: string) => String(execFileSync("iptables", line.split(" ")));
    iptables("-t raw -A PREROUTING -d 169.254.0.0/16 -j DROP");
    // This throws unless the run succeeds.
    assert.match(await site.follow("Deploy"), /\b328350 from node1, node2$/m);
    site.say("both machines added up squares, and the run succeeded");
    assert.match(iptables("-t raw -v -S PREROUTING"), /-c 0 0/, "Ray sought a metadata address");
  },
};
