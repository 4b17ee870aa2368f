/**
 * Chronos' API as dialogues. A path without a leading slash is below `/v1/scheduler/`. `| a,b`
 * shows only these fields. `> NAME` keeps the answer, and `$NAME {…}` sends it with changes.
 * `$task` is the id of the latest task.
 */
import { defined } from "../../../../worker/std/assert.ts";
import { type ScriptedCluster, startCluster } from "../../support/cluster.ts";
import { REQUEST, select, testTranscripts } from "../../support/transcripts.ts";

testTranscripts(new URL("./transcripts/", import.meta.url), async () => {
  const nowMs = Date.parse("2026-01-31T00:00Z");
  return new Player(await startCluster({ agents: [{ hostname: "a" }], nowMs }));
});

class Player {
  readonly #cluster: ScriptedCluster;
  readonly #kept = new Map<string, object>();
  readonly #lines: string[] = [];
  #taskId = "";

  readonly #commands: Record<string, (...words: string[]) => unknown> = {
    advance: (seconds) => this.#cluster.advance(Number(seconds) * 1_000),
    finish: (job) => this.#task(job).end("TASK_FINISHED"),
    fail: (job) => this.#task(job).end("TASK_FAILED"),
    task: (job, ...fields) => this.#lines.push(textOf(this.#task(job).info, fields)),
    agent: (hostname, attributes) => this.#cluster.addAgent({ hostname, attributes }),
    restart: () => this.#cluster.restartFramework("jobs"),
  };

  constructor(cluster: ScriptedCluster) {
    this.#cluster = cluster;
    cluster.onLaunch = (task) => {
      this.#lines.push(`  launch ${task.id} on ${task.agent.hostname}`);
      this.#taskId = task.id;
      task.run();
    };
    cluster.onKill = (task) => {
      this.#lines.push(`  kill ${task.id}`);
      task.end("TASK_KILLED");
    };
  }

  async play(line: string): Promise<string[]> {
    const [word = "", ...words] = line.split(" ");
    if (REQUEST.test(line)) this.#lines.unshift(await this.#request(line));
    else await this.#cluster.until(defined(this.#commands[word], `${word} is a command`)(...words));
    const agentId = this.#cluster.agents[0]?.id ?? "";
    return this.#lines.splice(0).map((each) => each.replaceAll(agentId, "AGENT"));
  }

  async #request(line: string): Promise<string> {
    const [, method = "", path = "", body, fields, name] =
      REQUEST.exec(line.replace("$task", this.#taskId)) ?? [];
    const { status, text, json } = await this.#cluster.request(
      method,
      path.startsWith("/") ? path : `/v1/scheduler/${path}`,
      body?.replace(/^\$(\w+) (.*)/, (_, kept, changes) =>
        JSON.stringify({ ...this.#kept.get(kept), ...JSON.parse(changes) }),
      ),
    );
    if (status >= 400) return `${status} ${text}`;
    if (name) this.#kept.set(name, [json].flat()[0]);
    return `${status} ${fields ? textOf(json, fields.split(" ")) : name ? "" : text}`.trimEnd();
  }

  #task(job: string) {
    const task = this.#cluster.tasks().find(({ info }) => info.name === `ChronosTask:${job}`);
    return defined(task, `${job} runs`);
  }
}

function textOf(whole: unknown, fields: readonly string[]): string {
  return JSON.stringify(fields.reduce(select, whole), (_, value) => {
    if (value instanceof Uint8Array) return new TextDecoder().decode(value);
    return typeof value === "bigint" ? Number(value) : value;
  });
}
