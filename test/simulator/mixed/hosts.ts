/** The faults that `rimrock/testing` does not publish, and a sample of the master's invariants. */
import type { ControlPlaneOptions } from "../../../agent/testing/hosts/control-plane.ts";
import { rpc } from "../../../agent/testing/hosts/network.ts";
import { MemoryStore } from "../../../agent/testing/hosts/store.ts";
import type { TestWorld } from "../../../agent/testing/test-world.ts";
import { checkInvariants } from "../../../worker/core/invariants.ts";
import type { Action } from "./scenario.ts";

const FAILURE = "injected write failure";
/** Checking every turn would double the time of a seed. */
const CHECKED_TURNS = 8;
const LOST_CALLS = ["rpcFailed", "requestLost", "answerLost", "requestDuplicated", "socketBroken"];

/** `faults` returns those that are under way. */
export function hostsOf(world: TestWorld, faults: () => readonly Action[]): ControlPlaneOptions {
  const find = (type: Action["type"]) => faults().find((it) => it.type === type);
  const strikes = (type: Action["type"]) => {
    const fault = find(type);
    return fault !== undefined && world.dice(type).next() < fault.chance;
  };
  let [turns, isStarting, hasFailed] = [0, false, false];
  world.fault = (kind) => LOST_CALLS.includes(kind) && strikes("lostCalls");
  class FailingStore extends MemoryStore {
    override save(...writes: Parameters<MemoryStore["save"]>): void {
      hasFailed = !isStarting && strikes("failedWrites");
      if (hasFailed) throw new Error(FAILURE);
      super.save(...writes);
    }
  }
  return {
    network: (call) => (find("lostCalls") ? rpc(world, call) : call()),
    openStore: (disk) => new FailingStore(disk),
    expectsError: (line) => hasFailed || line.includes(FAILURE),
    observeMaster(state, { input }) {
      [isStarting, hasFailed] = [input.type === "RESTARTED", false];
      return () => {
        const [broken] = ++turns % CHECKED_TURNS === 0 ? checkInvariants(state) : [];
        if (broken) world.clock.fail(new Error(`invariant ${broken.invariant}: ${broken.fact}`));
      };
    },
  };
}
