/** WebSockets, as bad as the faults have it. Frames keep their order; a loss ends the socket. */

import { err, ok } from "../../../worker/std/result.ts";
import { noAnswer, OPEN_TIMEOUT_MS, type Wire } from "../../host/link/socket.ts";
import type { Dialer } from "../../host/link/socket-transport.ts";
import type { Environment } from "./environment.ts";
import { request } from "./network.ts";

interface Ends {
  accept(path: string): Promise<Wire>;
  isCut(): boolean;
  /** False once the agent's process has ended. */
  isAlive(): boolean;
}

export function faultyDialer(world: Environment, ends: Ends): Dialer {
  const { isCut, isAlive } = ends;
  const ask = <T>(serve: () => Promise<T>) =>
    new Promise<T | ReturnType<typeof noAnswer>>((resolve) => {
      request<T>(world, {
        timeoutMs: OPEN_TIMEOUT_MS,
        isCut,
        serve: ({ respond, broken }) => void serve().then(respond, broken),
        done: (answer) => isAlive() && resolve(answer ?? noAnswer("no answer")),
      });
    });
  const refusal = (status: number) => err({ code: "STATUS", status, body: "" } as const);
  return {
    dial: (path) =>
      ask(async () =>
        world.fault("upgradeRefused")
          ? refusal(403)
          : ok(faultyWire(world, await ends.accept(path), ends)),
      ),
    probe: () => ask(async () => refusal(426)),
  };
}

function faultyWire(world: Environment, wire: Wire, { isCut, isAlive }: Ends): Wire {
  const { clock } = world;
  const lastMs = { there: 0, back: 0 };
  let isBroken = false;
  let onBreak = (): void => {};
  const carry = (way: keyof typeof lastMs, arrive: () => void): void => {
    lastMs[way] = Math.max(lastMs[way], clock.nowMs + world.delayMs(way));
    clock.at(lastMs[way], () => {
      if (isBroken) return;
      isBroken = isCut() || (way === "back" && !isAlive()) || world.fault("socketBroken");
      if (!isBroken) return arrive();
      // Each end may or may not notice.
      if (!isCut() && world.dice("break").below(3) > 0) wire.close();
      if (isAlive() && world.dice("break").below(3) > 0) onBreak();
    });
  };
  return {
    listen(onFrame, onEnd) {
      onBreak = () => onEnd("ECONNRESET");
      wire.listen(
        (frame) => carry("back", () => onFrame(frame)),
        (why) => carry("back", () => onEnd(why)),
      );
    },
    send: (frame) => carry("there", () => wire.send(frame)),
    close: () => carry("there", () => wire.close()),
  };
}
