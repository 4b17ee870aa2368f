/**
 * mesos-go, unmodified, against a running cluster: the scheduler API and the operator API, in JSON
 * and in protobuf. The cases are Go tests of our own in `mesos-go/`, run one by one against the
 * same cluster; each leaves the cluster as it found it.
 */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import {
  endEverything,
  newFolder,
  ROOT,
  rimrock,
  startAgent,
  startCluster,
  startProcess,
  succeed,
  type TestCluster,
  type TestProcess,
} from "../e2e/harness.ts";
import { MESOS_GO_PATH, requirement } from "../support/require.ts";
import { knownFailures } from "./known-failures.ts";

const mesosGo = requirement("mesos-go");
const sources = join(ROOT, "test/compat/mesos-go");
const encodings = ["protobuf", "json"] as const;
/** With an empty cache on a busy machine, compiling mesos-go takes minutes. */
const BUILD_MS = 600_000;

/**
 * The Go tests by name, read from the sources, so that none is forgotten. `TestMain` is where Go
 * begins with all of them.
 */
const cases: readonly string[] = readdirSync(sources).flatMap((file) =>
  [...readFileSync(join(sources, file), "utf8").matchAll(/^func (Test(?!Main\()\w+)\(/gm)].map(
    ([, name = ""]) => name,
  ),
);

const failures = knownFailures("mesos-go");

test("every known failure of mesos-go names an existing case", () => {
  const known = encodings.flatMap((encoding) => cases.map((name) => `${encoding} ${name}`));
  expect(failures.map(({ encoding, name }) => `${encoding} ${name}`)).toSatisfy(
    (named: readonly string[]) => named.every((name) => known.includes(name)),
  );
});

describe.skipIf(mesosGo.missing)(mesosGo.title("mesos-go"), () => {
  let program: string;
  let cluster: TestCluster;

  beforeAll(async () => {
    program = await build();
    cluster = await startCluster({ agents: 2, args: ["--cpus", "4", "--mem", "2048"] });
  }, BUILD_MS);
  afterAll(endEverything);

  for (const encoding of encodings) {
    for (const name of cases) {
      const failure = failures.find((known) => known.encoding === encoding && known.name === name);
      const outcome = failure === undefined ? "" : ", which it cannot";
      test(`in ${encoding}: ${inWords(name)}${outcome}`, async () => {
        const started = startProcess(program, ["-test.v", "-test.run", `^${name}$`], {
          env: { MESOS_MASTER: cluster.url, MESOS_ENCODING: encoding },
        });
        const status = await started.ended;
        const said = outputOf(started);
        expect(said).toContain(`=== RUN   ${name}`);
        expect(status, said).toBe(failure === undefined ? 0 : 1);
        if (failure !== undefined) expect(said).toContain(failure.says);
      });
    }
  }

  test("with Basic credentials it runs a task below /c/NAME, and with wrong ones it cannot", async () => {
    const { url, dataDir } = await startCluster({ agents: 0, env: { RIMROCK_OPEN: "no" } });
    const blue = `${url}/c/blue`;
    const env = { RIMROCK_TOKEN_FILE: join(dataDir, "admin-token"), RIMROCK_MASTER: blue };
    const admin = async (...args: string[]) => (await succeed(rimrock(args, { env }))).out;
    const file = join(newFolder(), "credentials");
    writeFileSync(file, "go secret\n");
    await admin("cluster", "create", "blue", "--master", url);
    startAgent(blue, newFolder(), [
      "--join",
      ...(await admin("token", "create", "--kind", "join")),
    ]);
    await admin("token", "import", file, "--kind", "framework", "--role", "mesos-go");
    const run = (name: string, MESOS_SECRET: string) =>
      startProcess(program, ["-test.v", "-test.run", name], {
        env: { MESOS_MASTER: blue, MESOS_PRINCIPAL: "go", MESOS_SECRET },
      });
    expect(outputOf(await succeed(run("TestTheControllerOfMesosGoRunsATask", "secret")))).toContain(
      "--- PASS",
    );
    await expect(succeed(run("TestAFrameworkSubscribes", "wrong"))).rejects.toThrow(
      "not authenticated",
    );
  });
});

/** Compiles all cases, and mesos-go, into one program; what was compiled stays for the next run. */
async function build(): Promise<string> {
  const program = join(newFolder(), "cases");
  // Vetting and optimising mesos-go's generated code would take longer than all cases together.
  const quickly = ["-vet=off", "-gcflags=github.com/...=-N -l -dwarf=false", "-ldflags=-s -w"];
  const compiler = startProcess("go", ["test", "-c", ...quickly, "-o", program, "."], {
    cwd: sources,
    env: {
      GO111MODULE: "off",
      GOPATH: MESOS_GO_PATH,
      GOENV: "off",
      GOFLAGS: "",
      CGO_ENABLED: "0",
      GOGC: "400",
      GOCACHE: join(homedir(), ".cache/go-build"),
    },
  });
  expect(await compiler.ended, outputOf(compiler)).toBe(0);
  return program;
}

function outputOf({ out, err }: TestProcess): string {
  return [...out, ...err].join("\n");
}

/** `TestATaskIsKilled` is "a task is killed". */
function inWords(name: string): string {
  return name
    .replace(/^Test/, "")
    .replaceAll(/(?<=.)(?=[A-Z])/g, " ")
    .toLowerCase();
}
