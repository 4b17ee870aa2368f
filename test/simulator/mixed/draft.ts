/** A scenario while the features add to it. */
import type { Prng } from "../../../worker/std/prng.ts";
import { sum } from "../../core/fair-shares/stories/story.ts";
import type { Feature } from "./generate.ts";
import {
  type Action,
  ENDLESS,
  isService,
  type Machine,
  type Scenario,
  TIMES,
  type Work,
} from "./scenario.ts";

/** Team `a` fills the cluster at this time. Work that comes earlier has room. */
export const CROWD_AT = 40;

type Wish = Partial<Work> & { at?: number };

export class Draft {
  readonly machines: Machine[] = [];
  readonly actions: Action[] = [];
  fleets: Scenario["fleets"] = [];
  bootSeconds: number | undefined;
  readonly #random: Prng;
  readonly #features: readonly Feature[];

  constructor(random: Prng, features: readonly Feature[]) {
    [this.#random, this.#features] = [random, features];
    this.repeat(2, 3, () =>
      this.machines.push({ name: `m${this.machines.length}`, cpus: this.pick(4, 4, 8) }),
    );
  }

  has = (feature: Feature) => this.#features.includes(feature);
  pick = <T>(...choices: T[]): T => choices[this.#random.below(choices.length)];
  oneIn = (count: number) => this.#random.below(count) === 0;
  between = (least: number, most: number) => least + this.#random.below(most - least + 1);
  time = () => this.between(60, TIMES.storm);
  works = () => this.actions.filter((it) => it.type === "submit");
  add = (action: Partial<Action>) => this.actions.push({ at: this.time(), ...action } as Action);

  repeat(least: number, most: number, add: () => unknown): void {
    for (let left = this.between(least, most); left > 0; left--) add();
  }

  /** A command replaces a whole quota or policy, so features share one action. */
  set(setting: Partial<Action>): void {
    const same = this.actions.find((it) => it.type === setting.type && it.role === setting.role);
    if (same) Object.assign(same, setting);
    else this.add({ at: 0, ...setting });
  }

  role(...teams: string[]): string {
    const team = this.pick(...teams);
    if (!this.has("subroles")) return team;
    const role = team + this.pick("/x", "/x", "/y", "");
    if (role.endsWith("x")) this.set({ type: "priority", role, value: 10 });
    return role;
  }

  submit({ kind = "run", ...wish }: Wish): Work {
    const name = `${kind}${this.works().length}`;
    const role = wish.role ?? this.role("a", "b", "b", "c");
    this.add({ type: "submit", name, kind, role, usesNotice: this.oneIn(2), ...wish });
    return this.works().at(-1);
  }

  batch(wish: Wish): Work {
    const { seconds = this.pick(30, 120, 400) } = wish;
    const limit = this.has("timeLimits") && { timeLimitSeconds: 2 * seconds };
    const size = { cpus: this.pick(1, 1, 2, 3, 4), instances: this.pick(1, 2, 3, 6) };
    return this.submit({
      ...size,
      seconds,
      host: this.#host(),
      ...wish,
      fields: { ...limit, ...wish.fields },
    });
  }

  queue(wish: Wish): Work {
    return this.submit({ at: CROWD_AT, cpus: this.pick(1, 1, 2), instances: ENDLESS, ...wish });
  }

  service(wish: Wish): Work {
    const size = { cpus: this.pick(1, 2, 2, 3), instances: this.pick(1, 1, 2) };
    const makesRoom = this.has("deploys") || undefined;
    return this.submit({
      kind: "service",
      at: 10,
      makesRoom,
      ...size,
      host: this.#host(),
      ...wish,
    });
  }

  /** A small service, which can mostly preempt the team that fills the cluster. */
  deployable(wish: Wish): Work {
    if (!this.oneIn(4)) this.set({ type: "notice", role: "a", value: this.pick(30, 30, 120) });
    return this.service({ role: this.role("b", "c"), cpus: 1, makesRoom: true, ...wish });
  }

  drain(fields: Partial<Action>): void {
    this.add({ at: this.between(60, 420), type: "drain", deadline: 200, lasts: 240, ...fields });
  }

  /** A service for a fault or a setting to aim at. */
  target(): Work {
    const services = this.works().filter((it) => isService(it) && it.role !== "ops" && !it.seconds);
    return this.pick(...services) ?? this.service({});
  }

  fault(type: Action["type"], lasts: number): void {
    const { name } = this.pick(this.target(), this.target(), this.pick(...this.works()));
    this.add({ type, name, lasts });
  }

  /** It begins just after another action, while the control plane is busy with that. */
  glitch(type: Action["type"], chance: number): void {
    const { at = this.time() } = this.pick(...this.actions.filter((it) => it.at > 0)) ?? {};
    this.add({ at, type, chance, lasts: this.pick(10, 40) });
  }

  /** The role asks for up to half of the cluster at once, sometimes behind a large gang. */
  preemptFor(role: string): void {
    this.set({ type: "notice", role: "a", value: this.pick(30, 120, 120) });
    const [at, cpus] = [this.time(), this.pick(1, 1, 2, 3)];
    const total = Math.max(
      8,
      sum(this.machines, (it) => it.cpus),
    );
    const count = Math.min(8, Math.floor(total / 2 / cpus));
    const kind = this.pick("run", "run", "gang", "gang", "job", "service");
    const instances = { run: this.pick(1, count), gang: 2 }[kind] ?? count;
    if (this.oneIn(4))
      this.batch({ at: at - 15, role, kind: "gang", cpus: 4, instances: total / 4 });
    for (let left = count; left > 0; left -= instances)
      this.submit({ at, role, kind, cpus, instances });
  }

  #host(): string | undefined {
    return this.has("constraints") && this.oneIn(2) ? this.pick(...this.machines)?.name : undefined;
  }
}
