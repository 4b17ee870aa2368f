/**
 * The commands of transcripts.
 *
 *   METHOD PATH [BODY] [| FIELD… ] [> NAME]   a request. `| apps id,cmd` shows only these fields;
 *                                             `> NAME` keeps the value for `$NAME` instead
 *   given COMMAND                             shows nothing
 *
 * The others are in `#commands`. `web.2` names the live task of the second instance of /web.
 */

import { expect } from "vitest";
import { Store } from "../../../worker/frameworks/host/store.ts";
import { loadState } from "../../../worker/frameworks/services/core/state.ts";
import { defined } from "../../../worker/std/assert.ts";
import type { ScriptedCluster } from "../support/cluster.ts";
import type { TestTask } from "../support/task.ts";
import { REQUEST, select } from "../support/transcripts.ts";
import { Aliases } from "./aliases.ts";
import { refusedFields } from "./allowed-fields.ts";
import { listen } from "./listen.ts";

export const RESOURCES = "cpus:64;mem:65536;disk:10000;ports:[31000-31999]";

const SHOWN_HEADERS = ["Location", "Marathon-Deployment-Id", "Allow", "Warning"];
const ENDS = ["TASK_FAILED", "TASK_FINISHED", "TASK_KILLED"] as const;

export class Player {
  readonly #cluster: ScriptedCluster;
  readonly #aliases = new Aliases();
  readonly #kept = new Map<string, string>();
  readonly #start: (task: TestTask) => void;
  readonly #lines: string[] = [];
  #headers: Record<string, string> = {};
  #events: Record<string, unknown>[] = [];
  #held: TestTask[] | undefined;
  #obeysKills = true;

  readonly #commands: Record<string, (...words: string[]) => unknown> = {
    /** For the next request. */
    header: (name, value) => Object.assign(this.#headers, { [name]: value }),
    advance: (seconds) => this.#cluster.advance(Number(seconds) * 1_000),
    /** New tasks stay in TASK_STAGING. */
    hold: () => {
      this.#held = [];
    },
    /** Ends `hold`, once the held tasks and their successors have started one by one. */
    release: async () => {
      for (const task of this.#held ?? []) {
        if (task.state !== "TASK_STAGING") continue;
        this.#lines.push(`  running ${task.id}`);
        await this.#cluster.until(this.#start(task));
        await this.#finishDrains();
      }
      this.#held = undefined;
    },
    "ignore-kills": () => {
      this.#obeysKills = false;
    },
    run: (name) => this.#task(name).run(),
    healthy: (name) => this.#task(name).setHealthy(true),
    unhealthy: (name) => this.#task(name).setHealthy(false),
    ready: (name) => this.#task(name).setReady(true),
    end: (name, word) => {
      const state = ENDS.find((each) => each === word);
      const healthy = state === "TASK_KILLED" ? false : undefined;
      this.#task(name).report({ state, healthy, message: "It ended." });
    },
    variables: (name) => {
      const variables = this.#task(name).info.command?.environment?.variables ?? [];
      this.#lines.push(...variables.map((each) => `${each.name}=${each.value}`).sort());
    },
    placement: async () => {
      const { json } = await this.#cluster.request("GET", "/v2/apps?embed=apps.tasks");
      for (const { id, tasks } of json.apps)
        this.#lines.push(
          `${id}: ${tasks
            .map(({ host }: { host: string }) => host)
            .sort()
            .join(" ")}`,
        );
    },
    agent: (hostname, attributes) =>
      this.#cluster.addAgent({ hostname, attributes, resources: RESOURCES }),
    disconnect: (hostname) => this.#agent(hostname).disconnect(),
    reconnect: (hostname) => this.#agent(hostname).reconnect(),
    restart: () => this.#cluster.restartFramework(),
    /** To these types of events, or to all. */
    listen: async (...types) => {
      const query = types.map((type) => `event_type=${type}`).join("&");
      this.#events = (await listen(this.#cluster, { query })).events;
    },
  };

  constructor(cluster: ScriptedCluster) {
    this.#cluster = cluster;
    this.#start = cluster.onLaunch;
    cluster.onLaunch = (task) => {
      this.#lines.push(`  launch ${task.id} on ${task.agent.hostname}`);
      if (this.#held) this.#held.push(task);
      else this.#start(task);
    };
    cluster.onKill = (task) => {
      this.#lines.push(`  kill ${task.id}`);
      if (this.#obeysKills) task.end("TASK_KILLED");
    };
  }

  /** Returns the answer, then what agents were asked to do, then the events. */
  async play(line: string): Promise<string[]> {
    const [word = "", ...words] = line.split(" ");
    if (word === "given") {
      const [first = ""] = await this.play(words.join(" "));
      return /^[45]/.test(first) ? [first] : [];
    }
    if (REQUEST.test(line)) this.#lines.unshift(await this.#request(this.#aliases.expand(line)));
    else await this.#cluster.until(defined(this.#commands[word], `${word} is a command`)(...words));
    await this.#finishDrains();
    expect(refusedFields(this.#events)).toEqual([]);
    const lines = [...this.#lines.splice(0), ...this.#events.splice(0).map(eventText)];
    return lines.map((each) => this.#aliases.shorten(each));
  }

  /** Lets drains pass, so that a kill shows below the command that caused it. */
  async #finishDrains(): Promise<void> {
    const stored = () => loadState(new Store(this.#cluster.plane.texts("services")));
    while (stored().index.instancesOfStop.has("DRAINING")) await this.#cluster.advance(1_000);
  }

  async #request(line: string): Promise<string> {
    const [, method = "", path = "", body, selection, name] = REQUEST.exec(line) ?? [];
    const filled = (text: string) => text.replace(/\$\w+/g, (key) => this.#kept.get(key) ?? key);
    const options = { headers: this.#headers };
    this.#headers = {};
    const answer = await this.#cluster.request(method, filled(path), body && filled(body), options);
    const { status, headers, json } = answer;
    // This numbers versions in the order of their creation, whichever fields are shown.
    if (json?.version) this.#aliases.shorten(json.version);
    expect(refusedFields(json)).toEqual([]);
    if (status >= 400) expect(json).toHaveProperty("message");
    if (json?.deploymentId) expect(headers.get("Marathon-Deployment-Id")).toBe(json.deploymentId);
    // The words of a syntax error depend on the version of Node.js.
    if (typeof json?.details === "string") json.details = "SYNTAX ERROR";
    const isSelected = selection !== undefined && (status < 400 || selection in json);
    const value = isSelected ? selection.split(" ").reduce(select, json) : json;
    const text = json === undefined ? answer.text : JSON.stringify(value);
    if (name !== undefined) this.#kept.set(`$${name}`, typeof value === "string" ? value : text);
    const shown = SHOWN_HEADERS.filter((each) => headers.has(each))
      .filter((each) => headers.get(each) !== json?.deploymentId)
      .map((each) => `(${each}: ${headers.get(each)})`);
    return [status, ...shown, name ? "" : text].join(" ").trimEnd();
  }

  #task(name: string): TestTask {
    const instanceId = this.#aliases.expand(name.replace(".", ".instance-"));
    const task = this.#cluster.tasks().find(({ id }) => id.startsWith(`${instanceId}.`));
    return defined(task, `${name} is live`);
  }

  #agent(name: string) {
    const agent = this.#cluster.agents.find(({ hostname }) => hostname === name);
    return defined(agent, `${name} is an agent`);
  }
}

/** Plans and definitions show as their ids. */
function eventText({ eventType, timestamp: _, ...fields }: Record<string, unknown>): string {
  const [plan, appDefinition] = [select(fields.plan, "id"), select(fields.appDefinition, "id")];
  return `  ${eventType} ${JSON.stringify({ ...fields, plan, appDefinition })}`;
}
