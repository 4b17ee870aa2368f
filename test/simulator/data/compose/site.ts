/** Machines whose volumes are real directories, which the production code fills and links. */
import { mkdirSync, mkdtempSync } from "node:fs";
import { join, relative } from "node:path";
import { VolumeTransfers } from "../../../../agent/api/volume-transfers.ts";
import { withPreparedParts } from "../../../../agent/containerizer/images/volume-parts.ts";
import { volumesOfTask } from "../../../../agent/core/volumes.ts";
import { makeVolume, volumeMounts } from "../../../../agent/host/volumes/volumes.ts";
import { isWithin } from "../../../../worker/std/paths.ts";
import { Host } from "../host.ts";
import { Machines } from "../site.ts";
import type { DataWorld } from "../world.ts";
import { Oracle } from "./oracle.ts";
import { ADVISED, append, dataIn, LEDGER_FILE, PROGRAMS, readFolder } from "./programs.ts";

const account = { userId: process.geteuid(), groupId: process.getegid() };

export class ComposeSite extends Machines {
  readonly oracle: Oracle;

  constructor(world: DataWorld, root: string) {
    super(world);
    this.oracle = new Oracle(world);
    for (const name of ["n1", "n2"]) {
      const work = join(root, name);
      mkdirSync(work);
      const host = new Host(world, name, () => this.server.link, {
        prepare: ({ task }, done) => this.#prepare(work, task, done),
        task: (task, exit) => this.#start({ ...viewOf(work, task), host, crash: () => exit(1) }),
      });
      host.transfer = (call) => this.#transfer(host, work, call);
      this.hosts.push(host);
    }
  }

  #prepare(work: string, task, done: (failure?: string) => void): () => void {
    const canceled = new AbortController();
    const prepare = async () => {
      const view = viewOf(work, task);
      const { program } = view;
      const sandboxDirectory = mkdtempSync(join(work, "sandbox"));
      for (const { value, output_file } of task.command.uris ?? [])
        append(sandboxDirectory, output_file, Buffer.from(value.split(",")[1], "base64"));
      const before = dataIn(view);
      const prepared = await withPreparedParts(
        { sandboxDirectory, ...volumeMounts(work, volumesOfTask(task)) },
        { account, signal: canceled.signal, warn: (text) => this.world.note(`  agent: ${text}`) },
      );
      if (canceled.signal.aborted) return;
      if (!prepared.ok) throw new Error(`the files of ${program}: ${prepared.error.why}`);
      this.oracle.prepared(program, before, dataIn(view));
    };
    this.world.real(prepare).then(
      () => canceled.signal.aborted || done(),
      (thrown) => this.world.clock.fail(thrown),
    );
    return () => canceled.abort();
  }

  #start(writer) {
    const { oracle, world } = this;
    if (writer.readOnly) return { termMs: 10, ended() {} };
    oracle.start(writer);
    return {
      termMs: world.pick("stop", [10, 2_500]),
      ended() {
        oracle.append(writer);
        oracle.writers.delete(writer);
      },
    };
  }

  async #transfer(host: Host, workDirectory: string, call) {
    await this.world.sleep(this.world.between("transfer", 100, 2_000));
    if (host.isCut() || !host.state) return undefined;
    if (call.measured_id) {
      const volume = { role: call.role, persistenceId: call.measured_id };
      const { config, data } = readFolder(makeVolume(workDirectory, volume).value);
      return Response.json({ used_mb: Object.keys({ ...config, ...data }).length });
    }
    const stateOf = ({ role, persistenceId }) => host.stateOf(role, persistenceId);
    const transfers = new VolumeTransfers({ workDirectory, stateOf, log() {} });
    const { signal } = new AbortController();
    const { body, ...init } = await this.world.real(() => transfers.answer(call, { signal }));
    return new Response(body, init);
  }
}

/** A program is known by the path of its mounts. Each call stands for a new container. */
function viewOf(work: string, task) {
  const volumes = volumesOfTask(task).toSorted(
    (a, b) => b.containerPath.length - a.containerPath.length,
  );
  const [{ containerPath, readOnly }] = volumes;
  const [program, { target }] = Object.entries(PROGRAMS).find(([, it]) =>
    isWithin(containerPath, it.target),
  );
  const mounted = (path: string): string | undefined => {
    const volume = volumes.find((it) => isWithin(path, it.containerPath));
    if (volume === undefined) return undefined;
    const below = relative(volume.containerPath, path);
    return join(makeVolume(work, volume).value, volume.part?.subPath ?? "", below);
  };
  // The user lets `ledger` use the folder that a warning has named.
  const own = volumes.some((it) => it.containerPath === target + ADVISED)
    ? target + ADVISED
    : target;
  const folder = mounted(own) ?? mkdtempSync(join(work, "container"));
  const file = program === "ledger" && mounted(`${own}/${LEDGER_FILE}`);
  const journal = join(folder, `${LEDGER_FILE}-wal`);
  const sqlite = file ? { file, journal, isJournalMounted: !!mounted(own) } : undefined;
  const { docker, mesos } = task.container;
  const service = `/${task.name.split(".").reverse().join("/")}`;
  const image = docker?.image ?? mesos.image.docker.name;
  return { program, folder, sqlite, service, image, readOnly };
}
