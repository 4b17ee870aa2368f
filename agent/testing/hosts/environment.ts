/**
 * What simulated agents, machines and networks share: time, randomness, faults and the trace. Every
 * kind of decision has dice of its own, so that leaving one fault out changes as little as possible
 * of the rest.
 */
import { type Prng, prng } from "../../../worker/std/prng.ts";
import { Clock } from "./clock.ts";

/** The faults that the hosts ask about, each at the place where it would strike. */
export type HostFault =
  | "agentCrashed"
  | "launchFailed"
  | "requestLost"
  | "answerLost"
  | "requestDuplicated"
  | "slow"
  | "rpcFailed"
  | "socketBroken"
  | "upgradeRefused";

export abstract class Environment {
  readonly clock = new Clock();
  readonly #seed: number;
  readonly #dice = new Map<string, Prng>();

  constructor(seed: number) {
    this.#seed = seed;
  }

  /** Whether the fault strikes now. */
  abstract fault(kind: HostFault): boolean;

  /** How long a message is on its way. */
  abstract delayMs(name: string): number;

  /** What a machine's wall clock shows. */
  abstract wallMs(): number;

  /** `text` may be called later, or never. */
  abstract trace(who: string, text: () => string): void;

  /** The dice of one kind of decision. */
  dice(name: string): Prng {
    let dice = this.#dice.get(name);
    if (dice === undefined) {
      let seed = this.#seed;
      for (let at = 0; at < name.length; at++) {
        seed = Math.imul(seed ^ name.charCodeAt(at), 0x85ebca6b) ^ (seed >>> 13);
      }
      dice = prng(seed);
      this.#dice.set(name, dice);
    }
    return dice;
  }

  /** Whole ms in [from, to]. */
  between(name: string, from: number, to: number): number {
    return from + this.dice(name).below(to - from + 1);
  }

  pick<T>(name: string, choices: readonly T[]): T {
    return choices[this.dice(name).below(choices.length)] as T;
  }
}
