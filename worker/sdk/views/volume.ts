/** How people see a persistent volume. */

import type { Volume } from "../../protocol/services/volumes.ts";
import type { StateViews } from "./states.ts";

export const volumeStateViews: StateViews<Volume["state"]> = {
  "in-use": { mark: "running", meaning: "the volume's instance is running" },
  idle: { mark: "idle", meaning: "the volume's instance is not running" },
  kept: {
    mark: "away",
    meaning: "the service was removed; deploying it again reattaches the volume",
  },
  detached: { mark: "away", meaning: "the volume does not belong to any instance" },
  creating: { mark: "waiting", meaning: "the volume has not been created on its agent yet" },
};
