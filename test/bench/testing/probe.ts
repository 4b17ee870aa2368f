/** Measures in a new process, and prints the result as JSON. It imports the kit only once timed. */
const [what] = process.argv.slice(2);
const startMs = performance.now();
const { testOneTask, traceHashes } = await import("./workloads.ts");
const importMs = performance.now() - startMs;
if (what === "TestCluster" || what === "LocalCluster") {
  await testOneTask(what);
  console.log(JSON.stringify({ importMs, totalMs: performance.now() - startMs }));
} else console.log(JSON.stringify(await traceHashes()));
