import { expect, test } from "vitest";
import { choosePorts, type PortSource } from "../../../agent/port-forward/task-ports.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";

function task(begin: bigint, end: bigint, ports: readonly mesos.Port[] = []): PortSource {
  return {
    resources: [{ name: "ports", type: "RANGES", ranges: { range: [{ begin, end }] } }],
    discovery: { visibility: "FRAMEWORK", ports: { ports } },
  };
}

/** The number and selector of the chosen port, or the error's code. */
function choose(source: PortSource, word: string, { isOwn } = { isOwn: false }): string {
  const chosen = choosePorts({ sources: [source], isOwn, agentPorts: [5_051] }, [word]);
  return chosen.ok ? `${chosen.value[0]?.number} ${chosen.value[0]?.selector}` : chosen.error.code;
}

const web = task(31_000n, 31_003n, [
  { number: 31_000, name: "http", protocol: "tcp" },
  { number: 31_001, protocol: "tcp" },
  { number: 31_002, name: "dns", protocol: "udp" },
  { number: 22, name: "ssh", protocol: "tcp" },
]);

test.each([
  ["http", "31000 http"],
  ["31000", "31000 http"],
  ["31001", "31001 #1"],
  ["#1", "31001 #1"],
  ["31003", "31003 31003"],
  ["", "PORT_NEEDED"],
  ["dns", "PORT_IS_UDP"],
  ["31002", "PORT_IS_UDP"],
  ["ssh", "PORT_NOT_ALLOCATED"],
  ["22", "PORT_NOT_ALLOCATED"],
  ["30999", "PORT_NOT_ALLOCATED"],
  ["31004", "PORT_NOT_ALLOCATED"],
  ["0", "PORT_NOT_ALLOCATED"],
  ["#2", "PORT_UNKNOWN"],
  ["10.0.0.1:80", "PORT_UNKNOWN"],
])("on the host's network, '%s' gives %s", (word, expected) => {
  expect(choose(web, word)).toBe(expected);
});

test("a task's only port needs no name, and the agent's own is never the task's", () => {
  expect(choose(task(31_000n, 31_000n), "")).toBe("31000 #0");
  expect(choose({}, "")).toBe("PORT_NEEDED");
  expect(choose(task(5_051n, 5_051n), "5051")).toBe("PORT_NOT_ALLOCATED");
});

test("a mapped port is reached inside the task's network, or else through its host port", () => {
  const port_mappings = [{ host_port: 31_000, container_port: 80 }];
  const bridged: PortSource = {
    ...task(31_000n, 31_000n, [{ number: 31_000, name: "http" }]),
    container: { type: "DOCKER", docker: { image: "i", network: "BRIDGE", port_mappings } },
  };
  for (const word of ["", "http", "80", "31000"]) {
    expect(choose(bridged, word, { isOwn: true })).toBe("80 http");
    expect(choose(bridged, word)).toBe("31000 http");
  }
  expect(choose(bridged, "6060", { isOwn: true })).toBe("6060 6060");
  expect(choose(bridged, "65536", { isOwn: true })).toBe("PORT_NOT_ALLOCATED");
  expect(choose(bridged, "6060")).toBe("PORT_NOT_ALLOCATED");
});
