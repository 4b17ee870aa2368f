/**
 * `npm run build:java [FOLDER]`: builds the Java driver into FOLDER (default: dist/java), once for
 * each variant of the Mesos jar, and copies those jars into FOLDER/lib.
 *
 * It imports only Node's modules, so it also runs in an installed package.
 */
import { spawnSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

/** The shaded Mesos jar contains the protobuf library under another package name. */
const VARIANTS = [
  {
    jar: "rimrock-mesos.jar",
    against: ["mesos.jar", "protobuf-java.jar"],
    protobuf: "com.google.protobuf",
  },
  {
    jar: "rimrock-mesos-shaded.jar",
    against: ["mesos-shaded-protobuf.jar"],
    protobuf: "org.apache.mesos.protobuf",
  },
];
const JDK = "a JDK, version 11 or later (on Debian: apt-get install default-jdk-headless)";
const NEEDS = { mvn: "Maven (on Debian: apt-get install maven)", javac: JDK, jar: JDK };

const here = dirname(fileURLToPath(import.meta.url));
const { version } = JSON.parse(readFileSync(join(here, "../../../package.json"), "utf8"));
const output = resolve(process.argv[2] ?? join(here, "../../../dist/java"));
/** A later JDK may have new warnings. They must not stop the build in an installed package. */
const lint = existsSync(join(here, "../../../test")) ? ["-Xlint:all", "-Werror"] : [];
const work = mkdtempSync(join(tmpdir(), "rimrock-java-"));
try {
  const major = Number(/javac (\d+)/.exec(run("javac", ["-version"]))?.[1]);
  if (major < 11) throw new Error(`javac is too old. Install ${JDK}.`);
  run("mvn", [
    ...["-q", "-B", "-f", join(here, "pom.xml"), "dependency:copy-dependencies"],
    ...["-Dmdep.stripVersion", "-Dmdep.overWriteReleases", `-DoutputDirectory=${output}/lib`],
  ]);
  for (const variant of VARIANTS) build(variant);
} catch (error) {
  process.stderr.write(`Cannot build the Java driver: ${error.message}\n`);
  process.exitCode = 1;
} finally {
  rmSync(work, { recursive: true, force: true });
}

function build({ jar, against, protobuf }) {
  const names = readdirSync(join(here, "src"), { recursive: true });
  const sources = names.filter((name) => name.endsWith(".java"));
  const copies = sources.map((name) => {
    const copy = join(work, jar, "src", name);
    const text = readFileSync(join(here, "src", name), "utf8");
    mkdirSync(dirname(copy), { recursive: true });
    const versioned = text.replaceAll("@VERSION@", version);
    writeFileSync(copy, versioned.replaceAll("com.google.protobuf", protobuf));
    return copy;
  });
  const classes = join(work, jar, "classes");
  const classPath = against.map((name) => join(output, "lib", name)).join(delimiter);
  run("javac", [
    ...["-J-XX:TieredStopAtLevel=1", "--release", "11", "-encoding", "UTF-8"],
    ...[...lint, "-cp", classPath, "-d", classes, ...copies],
  ]);
  for (const name of ["LICENSE", "NOTICE"])
    cpSync(join(here, "../../..", name), join(classes, "META-INF", name));
  run("jar", ["--create", "--file", join(output, jar), "-C", classes, "."]);
  process.stdout.write(`${join(output, jar)}\n`);
}

function run(program, args) {
  const { error, status, stdout, stderr } = spawnSync(program, args, { encoding: "utf8" });
  if (error?.code === "ENOENT") {
    throw new Error(`${program} is not on the PATH. Install ${NEEDS[program]}.`);
  }
  if (error !== undefined) throw error;
  if (status !== 0) throw new Error(`${program} failed:\n${stdout}${stderr}`);
  return stdout + stderr;
}
