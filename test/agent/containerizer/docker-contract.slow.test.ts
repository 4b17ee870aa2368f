/** The containerizers' contract suite, on a Docker daemon of its own. */
import { beforeAll, describe, test } from "vitest";
import { startDockerDaemon } from "../../support/docker-daemon.ts";
import { requirement } from "../../support/require.ts";
import { suites } from "./suite.ts";

const docker = requirement("docker");

describe.skipIf(docker.missing)(docker.title("the docker containerizer"), () => {
  beforeAll(async () => {
    const daemon = await startDockerDaemon();
    process.env.RIMROCK_TEST_DOCKER = daemon.socketPath;
    return () => daemon.remove();
  });
  for (const [rule, check] of Object.entries(suites.docker)) test(rule, () => check("docker"));
});
