/** An administrator with a deployment whose webhooks reach receivers in memory. */
import { PUBLIC_HTTPS } from "../../worker/api/hook-reach.ts";
import { Keys } from "../../worker/auth/keys.ts";
import type { LogBounds } from "../../worker/durable/store/event-log.ts";
import type { AddedHook, ListedHook } from "../../worker/protocol/records/hooks.ts";
import { Scene } from "../access/backup/scene.ts";
import { SITE } from "../access/user.ts";
import { TestDeployment } from "../control-plane/deployment.ts";

export const PATH = "/hidden-path?hidden-query";

export class HookScene extends Scene {
  readonly received: { url: string; headers: Record<string, string>; body: string }[] = [];
  /** By the hook's name. The default is 200. */
  readonly answers = new Map<string, ResponseInit | "HANG" | "BREAK">();
  readonly network = { reach: PUBLIC_HTTPS, fetch: this.#receive.bind(this) };
  #weight = 1;

  static override async start(logBounds?: LogBounds): Promise<HookScene> {
    const site = await TestDeployment.start();
    const scene = new HookScene(site);
    site.options = { hookNetwork: scene.network };
    Object.assign(site.ports ?? {}, { logBounds });
    scene.deploy();
    await scene.json(`login ${SITE}`, { input: site.admin });
    return scene;
  }

  /** Restarts edge and master with the present root secrets. */
  deploy(): void {
    const { site, network } = this;
    Object.assign(site.ports ?? {}, { hooks: { keys: new Keys(site.secrets), network } });
    site.newEdge();
    site.plane().master.evict();
  }

  add(name: string, terms: object = {}, as = this.site.admin): Promise<AddedHook> {
    const url = `https://${name}.example${PATH}`;
    return this.site.json("/hooks", { as, body: { name, url, types: ["weight"], ...terms } });
  }

  hook(name: string): Promise<ListedHook> {
    return this.site.json(`/hooks/${name}`);
  }

  /** Causes one `weight.changed` for each role. */
  async change(...roles: string[]): Promise<void> {
    const weight = ++this.#weight;
    await this.site.json("/weights", {
      method: "PUT",
      body: roles.map((role) => ({ role, weight })),
    });
  }

  messages(name: string) {
    return this.received
      .filter(({ url }) => url.includes(`//${name}.`))
      .map(({ body }) => JSON.parse(body));
  }

  /** Waits until the hook has done what it can. Returns each attempt's role, or else its type. */
  async sent(name: string): Promise<string[]> {
    await this.until(async () => {
      const { behind, disabled, failure } = await this.hook(name);
      return (
        behind === 0 ||
        !!disabled ||
        Date.parse(failure?.next_attempt ?? "") > this.site.clock.nowMs
      );
    });
    return this.messages(name).map(({ role, type }) => role ?? type);
  }

  /** Lets the next attempt happen, and returns the pause before it. */
  async retry(name: string): Promise<number> {
    await this.sent(name);
    const pauseMs =
      Date.parse((await this.hook(name)).failure?.next_attempt ?? "") - this.site.clock.nowMs;
    await this.pass(pauseMs);
    await this.sent(name);
    return pauseMs;
  }

  /** Signing takes real time. No virtual time passes. */
  async until(holds: () => boolean | Promise<boolean>): Promise<void> {
    while (!(await holds())) await this.site.settle(undefined);
  }

  async #receive(url: string, { headers, body, signal }: RequestInit): Promise<Response> {
    this.received.push({
      url,
      headers: Object.fromEntries(new Headers(headers)),
      body: String(body),
    });
    const answer = this.answers.get(new URL(url).hostname.replace(/\..*/, ""));
    if (answer === "HANG")
      await new Promise((resolve) => signal?.addEventListener("abort", resolve));
    if (typeof answer === "string") throw new Error(`cannot load ${url}`);
    return new Response("hidden-body", answer);
  }
}
