/** Marathon's API as dialogues. The commands are in player.ts. */
import { startCluster } from "../support/cluster.ts";
import { testTranscripts } from "../support/transcripts.ts";
import { Player, RESOURCES } from "./player.ts";

testTranscripts(
  new URL("./transcripts/", import.meta.url),
  async () => new Player(await startCluster({ agents: [{ hostname: "a", resources: RESOURCES }] })),
);
