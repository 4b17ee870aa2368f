/**
 * node test/support/run.mjs ui/showcase [PORT [healthy]]: a temporary cluster with a realistic mix
 * of work, for screenshots. Ctrl-C removes it.
 */
import { availableParallelism } from "node:os";
import { endEverything, newFolder, says, startAgent, startCluster } from "../../e2e/harness.ts";
import { Showcase } from "./fill.ts";

for (const signal of ["SIGINT", "SIGTERM"])
  process.once(signal, () => endEverything().then(() => process.exit(0)));

try {
  const { url } = await startCluster({ agents: 0, port: Number(process.argv[2] ?? 0) });
  const isHealthy = process.argv[3] === "healthy";
  // The healthy cluster does real work, so it offers only the cores that this machine has.
  const sizes = isHealthy
    ? Array(Math.min(availableParallelism(), 5)).fill(1)
    : [16, 16, 16, 16, 32];
  const agents = sizes.map((cpus, index) => {
    const ports = `ports:[${30_500 + index * 100}-${30_599 + index * 100}]`;
    return startAgent(url, newFolder(), [
      ...["--hostname", `node-${index + 1}`, "--ip", "127.0.0.1"],
      ...["--attributes", `rack:r${1 + Math.floor(index / 2)}`],
      ...[
        "--resources",
        `cpus:${cpus};mem:${cpus * (isHealthy ? 3_072 : 4_096)};disk:512000;${ports}`,
      ],
      ...(index === 0 ? ["--router", "127.0.0.1", "--router-local-names"] : []),
    ]);
  });
  await Promise.all(agents.map((agent) => says(agent, /registered/i)));
  const showcase = new Showcase(url);
  console.log(`The showcase runs at ${url}. Its charts need about 20 minutes to take shape.`);
  if (isHealthy) await showcase.shareBetweenTwoTeams();
  await showcase.fill();
  await showcase.vary();
} finally {
  await endEverything();
}
