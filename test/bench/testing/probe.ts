/** Measures in a new process, and prints the result as JSON. It imports the kit only once timed. */

/** A suite has many tests, so most run on warm code. A real cluster starts cold every time. */
const LATER_TESTS = { TestCluster: 20, LocalCluster: 1 };

const [what] = process.argv.slice(2);
const startMs = performance.now();
const { testOneTask, traceHashes } = await import("./workloads.ts");
const importMs = performance.now() - startMs;
if (what === "TestCluster" || what === "LocalCluster") {
  await testOneTask(what);
  const firstMs = performance.now() - startMs;
  const laterMs: number[] = [];
  while (laterMs.length < LATER_TESTS[what]) {
    const testStartMs = performance.now();
    await testOneTask(what);
    laterMs.push(performance.now() - testStartMs);
  }
  console.log(JSON.stringify({ importMs, firstMs, laterMs }));
} else console.log(JSON.stringify(await traceHashes()));
