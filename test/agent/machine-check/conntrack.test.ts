import { expect, test, vi } from "vitest";
import * as mtu from "../../../agent/containerizer/network/mtu.ts";
import * as networks from "../../../agent/containerizer/network/networks.ts";
import * as tools from "../../../agent/containerizer/supervisor/host-tools.ts";
import { networksCheck } from "../../../agent/machine-check/networks.ts";

test.each([
  { maps_ports: true, path: undefined, state: "LACKING" },
  { maps_ports: true, path: "/usr/sbin/conntrack", state: "OK" },
  { maps_ports: false, path: undefined, state: "OK" },
])("only a network that maps ports needs conntrack: %o", async ({ maps_ports, path, state }) => {
  using _read = vi
    .spyOn(networks, "readNetworks")
    .mockReturnValue({ byName: new Map(), skipped: [] });
  using _reported = vi
    .spyOn(networks, "reportedNetworks")
    .mockReturnValue([{ name: "bridge", maps_ports }]);
  using _found = vi.spyOn(tools, "findProgram").mockReturnValue(path);
  using _mtu = vi.spyOn(mtu, "machineMtu").mockResolvedValue(undefined);
  const finding = await networksCheck.run({ config: { containerizer: "cgroups" } });
  expect(finding.state).toBe(state);
  expect(/install conntrack/.test(finding.advice ?? "")).toBe(state === "LACKING");
});
