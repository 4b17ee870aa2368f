/** A closed deployment in memory, with one machine that keeps polling over the given transport. */
import { onTestFinished, vi } from "vitest";
import type { LinkMode } from "../../agent/host/link/socket-transport.ts";
import type { LinkError } from "../../agent/host/ports.ts";
import type { MasterSettings } from "../../worker/core/state/settings.ts";
import type { RelayId } from "../../worker/protocol/ids.ts";
import { sessionUnder } from "../../worker/protocol/link/keys.ts";
import type * as link from "../../worker/protocol/link/messages.ts";
import { sessionOf } from "../../worker/relay/state.ts";
import { Machine } from "../access/machine.ts";
import { TestDeployment } from "../control-plane/deployment.ts";

const RELAY = "relay-1" as RelayId;
const STEP_MS = 1_000;

export async function linked(
  link: LinkMode,
  {
    network = "OPEN",
    proxy = {},
    ...settings
  }: Partial<MasterSettings & Pick<Machine, "network" | "proxy">> = {},
) {
  const deployment = await TestDeployment.start(settings);
  const { clock } = deployment;
  vi.setSystemTime(clock.nowMs);
  onTestFinished(() => void vi.useRealTimers().restoreAllMocks());
  vi.spyOn(console, "error").mockImplementation(() => {});
  const machine = await Machine.joined(deployment, {}, { link, network, proxy });
  await machine.register({ capabilities: [{ type: "AGENT_DRAINING" }] });
  const plane = deployment.plane();
  const relay = plane.relay(RELAY);
  const commands: link.Command[] = [];
  const errors: LinkError[] = [];
  const { busy } = watchEdge(deployment);
  let acknowledged = 0n;
  const poll = async (): Promise<void> => {
    const answer = await machine.poll(acknowledged);
    if (answer.ok) commands.push(...(answer.value.commands ?? []));
    else errors.push(answer.error);
    acknowledged = commands.findLast(({ number }) => number)?.number ?? 0n;
    if (answer.ok) void poll();
    else if (answer.error.code === "FAILED") clock.after(STEP_MS, poll);
  };
  /** The objects sleep whenever they may. */
  const pass = async (ms: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += STEP_MS) {
      machine.monotonicMs += STEP_MS;
      vi.setSystemTime(clock.nowMs + STEP_MS);
      await clock.runUntil(clock.nowMs + STEP_MS);
      while (busy()) await new Promise(setImmediate);
      relay.sleep();
      plane.master.sleep();
    }
  };
  void poll();
  // The first upgrade must not seem slow.
  do await new Promise(setImmediate);
  while (busy());
  await pass(5_000);
  const drain = () =>
    deployment.json("/api/v1", {
      body: { type: "DRAIN_AGENT", drain_agent: { agent_id: machine.sender.agent_id } },
    });
  /** Hands the relay commands as the master would. */
  const deliver = (...commands: link.Command[]) => {
    const sessionId = sessionUnder(machine.keyId, machine.sender.session_id);
    const session = sessionOf({ ...machine.sender, session_id: sessionId });
    const messages = [
      { turn: 0, message: { type: "SEND_COMMANDS", ...session, commands } } as const,
    ];
    return relay.call((host) => host.fromMaster({ relayId: RELAY, life: "test", messages }));
  };
  return {
    deliver,
    deployment,
    plane,
    relay,
    sockets: plane.sockets(RELAY),
    machine,
    commands,
    errors,
    pass,
    drain,
  };
}

/**
 * The edge's cryptography takes real time, during which virtual time must stand still. It is busy
 * while it has more open requests than the relay holds.
 */
function watchEdge(deployment: TestDeployment) {
  let open = 0;
  const count = <T>(work: T | Promise<T>, amount: number): Promise<T> => {
    open += amount;
    return Promise.resolve(work).finally(() => {
      open -= amount;
    });
  };
  vi.spyOn(deployment, "settle").mockImplementation((work) => count(work, 1));
  const { cluster } = deployment.plane();
  const port = cluster.relay(RELAY);
  vi.spyOn(cluster, "relay").mockReturnValue({
    ...port,
    poll: (...asked) => count(port.poll(...asked), -1),
    call: (...asked) => count(port.call(...asked), -1),
  });
  return { busy: () => open > 0 };
}
