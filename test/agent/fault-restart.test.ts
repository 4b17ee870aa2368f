/** The master alerts on each change of a fault's attribute, so a restart must not cause one. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { AgentDevices } from "../../agent/devices.ts";
import { faultReports } from "../../agent/repair.ts";

function openMachine() {
  const path = mkdtempSync(join(tmpdir(), "rimrock-faults-"));
  onTestFinished(() => rmSync(path, { recursive: true }));
  const work = { path, metaDirectory: path, runtimeDirectory: path };
  const config = { isolation: { deviceKinds: [] }, resources: [], defaultRole: "*" };
  /** Starts an agent process, whose checks have found nothing yet. */
  const start = () => {
    const devices = new AgentDevices(config, work, () => {});
    const found = { ports: [], clock: undefined };
    const state = { link: { state: "IDLE" }, run: new Map() };
    const round = faultReports({
      ...{ state, devices, work, router: {}, gateway: { lostPorts: [] } },
      publisher: {
        get lostPorts() {
          return found.ports;
        },
      },
      clockWatch: { fault: () => found.clock },
    });
    const reported = () =>
      devices.describe({ hostname: "a" }).attributes.find(({ name }) => name === "rimrock_fault")
        ?.text.value;
    /** The distinct reports during so many rounds, which are 5 s apart. */
    const rounds = async (count) => {
      const seen = new Set();
      for (let at = 0; at < count; at++) seen.add(await round().then(reported));
      return [...seen];
    };
    return { devices, found, state, reported, rounds };
  };
  return { path, start };
}

async function faultyMachine() {
  const machine = openMachine();
  const first = machine.start();
  Object.assign(first.found, { ports: ["Taken."], clock: "Late" });
  expect(await first.rounds(2)).toEqual(["clock", "port,clock"]);
  return machine;
}

test("a fault that outlasts a restart is reported without a gap, until it ends", async () => {
  const agent = (await faultyMachine()).start();
  expect(agent.reported()).toBe("port,clock");
  expect(await agent.rounds(2)).toEqual(["port,clock"]);
  Object.assign(agent.found, { ports: ["Taken."], clock: "Late" });
  expect(await agent.rounds(20)).toEqual(["port,clock"]);
  agent.found.clock = undefined;
  expect(await agent.rounds(1)).toEqual(["port"]);
});

test("a fault that a restart has ended is cleared within 30 s, and stays cleared", async () => {
  const machine = await faultyMachine();
  expect(await machine.start().rounds(6)).toEqual(["port,clock", undefined]);
  expect(machine.start().reported()).toBeUndefined();
});

test("a fault stays while the restarted agent has not reached the control plane", async () => {
  const agent = (await faultyMachine()).start();
  agent.state.link = { state: "UNREGISTERED" };
  expect(await agent.rounds(50)).toEqual(["port,clock"]);
});

test("a certificate's fault stays while Caddy starts again after a reboot", async () => {
  const machine = openMachine();
  machine.start().devices.setFault("certificate", "Expired");
  expect(await machine.start().rounds(20)).toEqual(["certificate"]);
});

test.each(['{"port": "Ta', "null", '{"port": 1}'])("the damaged file %s has no faults", (text) => {
  const machine = openMachine();
  writeFileSync(join(machine.path, "faults.json"), text);
  expect(machine.start().reported()).toBeUndefined();
});
