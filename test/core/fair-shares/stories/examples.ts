/** Stories that are not generated. */
import { machines, queue } from "./generate.ts";
import type { Story } from "./story.ts";

const [HOUR, DAY] = [3_600, 86_400];

export const STORIES: Readonly<Record<string, Story>> = {
  "gpus-beside-cpu-queues": {
    agents: [...machines(2, 4, 4), ...machines(1, 16)],
    queues: [
      queue("train", 1, { gpus: 1, seconds: 120 }),
      ...["a", "b", "c"].map((role) => queue(role, 1, { seconds: 120, startSeconds: 15 })),
    ],
    checks: ["gpus"],
    fromSeconds: 360,
    toSeconds: 840,
  },
  "three-people": {
    agents: machines(2, 16),
    queues: [4, 1, 1].map((cpus, at) =>
      queue("lab", cpus, { user: `user${at}`, seconds: 120, startSeconds: 15 * at }),
    ),
    checks: ["people"],
    fromSeconds: 360,
    toSeconds: 1_200,
  },
  "endless-tasks": {
    agents: machines(8, 8),
    queues: [queue("a", 1), ...["b", "c"].map((role) => queue(role, 1, { startSeconds: 900 }))],
    preemptible: ["a", "b", "c"],
    noticeSeconds: 30,
    reclaimAfterSeconds: 120,
    minRunTimeSeconds: 600,
    restartSeconds: [1_000],
    checks: ["reclaim"],
    fromSeconds: 0,
    toSeconds: 2_700,
  },
  "two-claims-on-one-agent": {
    agents: machines(2, 16),
    queues: [
      queue("org/a", 4, { kind: "runs", mem: 2_048 }),
      queue("org/b", 1, { mem: 8_192, startSeconds: 30 }),
      queue("c", 1, { startSeconds: 30 }),
    ],
    preemptible: ["org"],
    noticeSeconds: 30,
    reclaimAfterSeconds: 120,
    minRunTimeSeconds: 60,
    checks: ["reclaim"],
    fromSeconds: 0,
    toSeconds: 330,
  },
  "whole-cluster-gangs": {
    agents: machines(2, 8),
    queues: [
      queue("long", 8, { kind: "runs", members: 2, seconds: 600 }),
      queue("short", 8, { kind: "runs", members: 2, seconds: 60 }),
    ],
    halfLifeSeconds: 2 * HOUR,
    checks: ["gangs"],
    fromSeconds: 600,
    toSeconds: 3 * HOUR,
  },
};

/** A lab and a GPU team always have work. One team works by day, and another from Wednesday on. */
export const WEEK: Story = {
  agents: [...machines(1, 8, 4), ...machines(3, 8)],
  queues: [
    queue("web", 1, { kind: "service", demand: 2 }),
    queue("ml/train", 1, { gpus: 1, seconds: 8 * HOUR }),
    queue("ml/tune", 1, { gpus: 1, seconds: 3 * HOUR }),
    queue("lab", 1, { user: "ann", seconds: 6 * HOUR }),
    queue("lab", 2, { user: "bob", seconds: 12 * HOUR }),
    ...[0, 1, 2, 3, 4].map((day) =>
      queue("shop", 1, {
        seconds: 3 * HOUR,
        startSeconds: day * DAY + 9 * HOUR,
        stopSeconds: day * DAY + 18 * HOUR,
      }),
    ),
    queue("sim", 2, { startSeconds: 2 * DAY + 2 * HOUR, stopSeconds: 6 * DAY }),
  ],
  preemptible: ["web", "ml", "lab", "shop", "sim"],
  noticeSeconds: 30,
  reclaimAfterSeconds: 120,
  minRunTimeSeconds: 600,
  halfLifeSeconds: DAY,
  restartSeconds: [1, 2, 3, 4, 5, 6].map((day) => day * DAY + 9 * HOUR + 25 * day),
  checks: ["people", "gpus", "reclaim"],
  fromSeconds: 8 * HOUR,
  toSeconds: 7 * DAY,
};
