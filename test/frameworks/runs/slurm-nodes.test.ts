/** Slurm's lists of nodes, on scripted agents with names that real test agents lack. */
import { expect, test } from "vitest";
import { openShell } from "../api/shell.ts";

async function begin(hostnames: readonly string[]) {
  const { cluster, start, operator } = await openShell({ agents: 0 });
  for (const hostname of hostnames)
    await cluster.addAgent({ hostname, attributes: `${hostname}:true` });
  return async (options: string) => {
    const { out, err } = await start(
      `slurm exec -- sbatch --parsable ${options} --wrap true`,
    ).end();
    if (err) return err;
    await cluster.advance(5_000);
    const { tasks } = await operator.runs.get(out.trim());
    return [...new Set(tasks.map(({ agent }) => agent.hostname))].sort().join();
  };
}

test("a list of nodes matches whole names, in which a dot is only a dot", async () => {
  const submit = await begin(["c-1.lab", "c-2.lab", "c-12.lab", "c-1xlab"]);
  expect(await submit("-N2 -x c-[1-2].lab")).toBe("c-12.lab,c-1xlab");
  expect(await submit("-w c-[1,12].lab")).toBe("c-1.lab,c-12.lab");
  expect(await submit("-w ./absent")).toContain("cannot read the file ./absent of --nodelist");
  expect(await submit("-C a&b|c")).toContain("invalid --constraint 'a&b|c'");
  expect(await submit("-C a|b")).toContain("Too few nodes have the features");
});

test("features in brackets select a node, unless several nodes would have to agree", async () => {
  const submit = await begin(["a100", "v100"]);
  expect(await submit("--constraint=[v100]")).toBe("v100");
  expect(await submit("-C [k80|a100]&a100")).toBe("a100");
  expect(await submit("-N2 -C [a100|v100]")).toContain("only for a job with one node");
  expect(await submit("-N2 -C (a100|v100)")).toBe("a100,v100");
  expect(await submit("-C [a100*1&v100*1]")).toContain("counts, and & in brackets, are not");
});

test("an array that is too large for one node is told why a range of -N gives no more", async () => {
  const submit = await begin(["n0", "n1"]);
  const reason = "With --array, a range of -N gives only one node.";
  expect(await submit("-N1-2 -n2 --array 1-2 --mem-per-cpu 9T")).toContain(reason);
  for (const options of ["-N1 --array 1-2", "-N1-2 -w n0 --array 1-2", "-N1-2"])
    expect(await submit(`${options} -n2 --mem-per-cpu 9T`)).toMatch(/not available(?!.*one node)/);
});

test("a terminal is told of that limit only if its range of -N begins at one", async () => {
  const { cluster, start } = await openShell({ agents: 0 });
  await cluster.addAgent({ hostname: "n0" });
  const errorOf = async (nodes: string) =>
    (await start(`slurm exec -- srun --test-only --pty -N${nodes} --mem 9T sh`).end()).err;
  expect(await errorOf("1-2")).toContain("With --pty, a range of -N gives only one node.");
  expect(await errorOf("2-3")).toMatch(/not available(?!.*one node)/);
});

test("a list may have 370 numbered nodes, and a longer one is rejected", async () => {
  const names = Array.from({ length: 400 }, (_, at) => `node${100 + at}`);
  const submit = await begin(names);
  expect(await submit("-x node[100-469]")).toMatch(/^node4[7-9]\d$/);
  expect(await submit("-x node[100-498]")).toContain("a list of 399 nodes is too long");
});
