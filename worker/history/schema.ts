/** The table that pages are read from. migrations/history defines it, with its partitions. */
import { bigint, json, pgSchema, text, timestamp } from "drizzle-orm/pg-core";
import type { HistoryEvent } from "../protocol/records/history.ts";

export const history = pgSchema("rimrock").table("history", {
  time: timestamp({ withTimezone: true, mode: "string" }).notNull(),
  number: bigint({ mode: "number" }).notNull(),
  cluster: text().notNull(),
  life: text().notNull(),
  kind: text().notNull(),
  type: text().notNull(),
  state: text(),
  roles: text().array().notNull(),
  task_id: text(),
  task_name: text(),
  framework_id: text(),
  framework_name: text(),
  agent_id: text(),
  hostname: text(),
  principal: text(),
  call: text(),
  labels: text().array().notNull(),
  words: text().notNull(),
  event: json().$type<HistoryEvent>().notNull(),
});
