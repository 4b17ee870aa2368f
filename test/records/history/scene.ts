/** A cluster in memory that makes history, with or without a database. */
import { vi } from "vitest";
import type { LogBounds } from "../../../worker/durable/store/event-log.ts";
import type { HistoryDatabase } from "../../../worker/history/database.ts";
import { Lab } from "../../access/walk/lab.ts";
import { TestDeployment } from "../../control-plane/deployment.ts";

export const FLUSH_MS = 20_000;

export interface SceneOptions {
  readonly database?: HistoryDatabase;
  readonly retentionMs?: number;
  readonly logBounds?: LogBounds;
}

export class Scene {
  readonly lab: Lab;
  readonly site: TestDeployment;

  constructor(lab: Lab) {
    this.lab = lab;
    this.site = lab.site;
  }

  static async start({ database, retentionMs, logBounds }: SceneOptions = {}): Promise<Scene> {
    const site = await TestDeployment.start();
    const history = database && { database, retentionMs, flushIntervalMs: FLUSH_MS };
    Object.assign(site.ports ?? {}, { history, logBounds });
    site.options = { database };
    site.newEdge();
    return new Scene(await Lab.start(site));
  }

  /** Launches on an unknown offer, so the tasks end in the same turn as TASK_LOST. */
  async lose(ids: readonly string[], more: object = {}): Promise<void> {
    const { lab } = this;
    const task_infos = ids.map((id) => lab.task(id, { command: { value: "true" }, ...more }));
    const operations = [{ type: "LAUNCH", launch: { task_infos } }];
    await lab.json(
      "/api/v1/scheduler",
      lab.schedulerCall("ACCEPT", { offer_ids: [{ value: "none" }], operations }),
    );
  }

  async pass(ms: number): Promise<void> {
    await this.site.clock.runUntil(this.site.clock.nowMs + ms);
  }

  async metric(name: string): Promise<number> {
    return (await this.lab.json("/metrics/snapshot"))[`rimrock/history/${name}`];
  }

  /** Lets the flush interval pass, and waits for the database. */
  async flush(): Promise<void> {
    await this.pass(FLUSH_MS);
    await vi.waitUntil(async () => {
      // Events of the meantime have an interval of their own.
      const waitedMs = 1_000 * (await this.metric("oldest_pending_secs"));
      if ((await this.metric("pending_events")) === 0) return true;
      await this.pass(Math.max(Math.ceil(FLUSH_MS - waitedMs), 0));
      return false;
    }, 30_000);
  }

  /** The entries of all pages of `/history/PATH`. The path has a question mark. */
  async all(path: string, as = this.site.admin) {
    const [kind = ""] = path.split("?");
    const entries = [];
    for (let cursor: string | undefined = ""; cursor !== undefined;) {
      const page = await this.lab.json(`/history/${path}&cursor=${cursor}`, { as });
      entries.push(...page[kind]);
      cursor = page.next;
    }
    return entries;
  }

  async taskIds(query = "", as?: string): Promise<string[]> {
    return (await this.all(`tasks?${query}`, as)).map(({ id }) => id);
  }
}

export function numbered(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, at) => `${prefix}${at}`);
}
