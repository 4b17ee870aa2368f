/** The files of agents, as the master answers: READ_FILE with the real one's cap, LIST_FILES. */
import { UNROTATED_TYPE } from "../../worker/protocol/files/task-output.ts";
import { decodeJson, encodeJson } from "../../worker/protocol/wire/json.ts";
import { inProcessTransport } from "../../worker/sdk/transport.ts";

const READ_BYTES_MAX = 64 * 1024;
const STREAM = "application/octet-stream";

export class FakeFiles {
  readonly #files = new Map<string, Uint8Array>();
  /** Modification times. */
  readonly #times = new Map<string, bigint>();
  #clock = 0n;
  /** Set: the status of every answer. */
  failWith: number | undefined;

  /** As agents do that send a file as it is, to who accepts that. */
  sendsStreams = false;
  /** As agents do that say when a log has no rotated file. */
  checksRotation = false;
  /** The next stream breaks off after so many bytes. */
  breaksAfter: number | undefined;

  readonly transport = inProcessTransport((request) => this.answer(request));

  write(path: string, text: string | Uint8Array): void {
    const before = this.#files.get(path) ?? new Uint8Array();
    const more = Buffer.from(text);
    const all = new Uint8Array(before.length + more.length);
    all.set(before);
    all.set(more, before.length);
    this.#files.set(path, all);
  }

  touch(path: string, timeMs: number): void {
    this.#times.set(path, BigInt(timeMs) * 1_000_000n);
  }

  /** What is there moves to `.1`, that to `.2`; at most `filesMax` such files stay. */
  rotate(path: string, filesMax: number): void {
    this.#files.delete(`${path}.${filesMax}`);
    for (let number = filesMax; number >= 1; number--) {
      const from = number === 1 ? path : `${path}.${number - 1}`;
      const content = this.#files.get(from);
      if (content === undefined) continue;
      this.#files.set(`${path}.${number}`, content);
      if (number > 1) this.#times.set(`${path}.${number}`, this.#times.get(from) ?? 0n);
    }
    this.#times.set(`${path}.1`, ++this.#clock);
    this.#files.set(path, new Uint8Array());
  }

  /** As the agent cuts an ended task's log: the first `bytes` move to `.1`. */
  split(path: string, bytes: number): void {
    const content = this.#files.get(path) ?? new Uint8Array();
    this.#files.set(path, content.slice(0, bytes));
    this.rotate(path, 1);
    this.#files.set(path, content.slice(bytes));
  }

  #list(folder: string): string {
    const inside = [...this.#files].filter(([path]) => path.startsWith(`${folder}/`));
    const file_infos = inside.map(([path, content]) => ({
      path,
      size: BigInt(content.length),
      mtime: { nanoseconds: this.#times.get(path) ?? 0n },
    }));
    const list_files = { file_infos };
    return encodeJson("mesos.v1.agent.Response", { type: "LIST_FILES", list_files });
  }

  #stream(data: Uint8Array): ReadableStream<Uint8Array> {
    const end = this.breaksAfter ?? data.length;
    const isBroken = this.breaksAfter !== undefined;
    this.breaksAfter = undefined;
    let at = 0;
    return new ReadableStream({
      pull(controller) {
        if (at < end) controller.enqueue(data.slice(at, Math.min(end, at + 10_000)));
        else if (isBroken) controller.error(new Error("ECONNRESET"));
        else controller.close();
        at += 10_000;
      },
    });
  }

  async answer(request: Request): Promise<Response> {
    if (this.failWith !== undefined) return new Response("no", { status: this.failWith });
    const call = decodeJson("mesos.v1.agent.Call", await request.text());
    if (call.ok && call.value.list_files !== undefined) {
      if (this.#files.has(call.value.list_files.path))
        return new Response("not a directory", { status: 400 });
      return new Response(this.#list(call.value.list_files.path));
    }
    if (!call.ok || call.value.read_file === undefined) return new Response("?", { status: 400 });
    const { path, offset, length = BigInt(READ_BYTES_MAX) } = call.value.read_file;
    const file = this.#files.get(path);
    if (file === undefined) return new Response(`no file ${path}`, { status: 404 });
    const from = Number(offset);
    if (this.sendsStreams && request.headers.get("Accept")?.startsWith(STREAM)) {
      return new Response(this.#stream(file.slice(from, from + Number(length))), {
        headers: { "Content-Type": STREAM },
      });
    }
    const data = file.slice(from, from + Math.min(Number(length), READ_BYTES_MAX));
    const read_file = { size: BigInt(file.length), data };
    const body = encodeJson("mesos.v1.agent.Response", { type: "READ_FILE", read_file });
    const isAsked = this.checksRotation && request.headers.get("Accept")?.includes(UNROTATED_TYPE);
    const isUnrotated = isAsked && !this.#files.has(`${path}.1`);
    return new Response(body, { headers: isUnrotated ? { "Content-Type": UNROTATED_TYPE } : {} });
  }
}
