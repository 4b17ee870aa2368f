/** `$RIMROCK_RSH HOST COMMAND...`: runs a command on a member of the gang, as ssh would. */
import { networkInterfaces } from "node:os";
import type { LauncherPlan } from "../../worker/protocol/agents/launcher.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import {
  deliver,
  FRAME,
  keyOf,
  onFrames,
  openChannel,
  type RunRequest,
  send,
  sendStream,
} from "./channel.ts";
import { aliasOf, hostsOf, namesOf } from "./hosts.ts";

/** Callers pass these to ssh. Only -n, which means no input, has an effect here. */
const SSH_FLAG = /^-[nqxT]+$/;

/** Returns the command's exit code. The error is a clause. */
export async function runRemotely(
  { secret, members }: LauncherPlan,
  sandbox: string,
  argv: readonly string[],
): Promise<Result<number, string>> {
  const flags = argv.slice(
    0,
    argv.findIndex((word) => !SSH_FLAG.test(word)),
  );
  const [host = "", ...words] = argv.slice(flags.length);
  if (words.length === 0 || host.startsWith("-"))
    return err("usage: $RIMROCK_RSH [-n] HOST COMMAND...");
  if (members === undefined) return err("only member 0 can run commands on other members");
  const hosts = hostsOf(members, networkInterfaces());
  const byHost = hosts.findIndex((name, at) => name === host || aliasOf(at) === host);
  const index = byHost < 0 ? namesOf(members, networkInterfaces()).indexOf(host) : byHost;
  const member = members[index];
  if (member === undefined)
    return err(`'${host}' is not a member of this gang; use a host from $RIMROCK_HOSTFILE`);
  const name = `member ${index} at ${member.address}:${member.port}`;
  const opened = await openChannel(member, keyOf(secret, index));
  if (!opened.ok) return err(`cannot connect to ${name}: ${opened.error}`);
  const socket = opened.value;
  const request: RunRequest = { command: words.join(" "), directory: process.cwd(), sandbox };
  send(socket, FRAME.RUN, Buffer.from(JSON.stringify(request)));
  const endInput = (): boolean => send(socket, FRAME.STDIN);
  if (flags.some((flag) => flag.includes("n"))) endInput();
  else sendStream(process.stdin.on("end", endInput).on("error", endInput), socket, FRAME.STDIN);
  return await new Promise((resolve) => {
    onFrames(socket, (kind, payload) => {
      if (kind === FRAME.STDOUT) deliver(socket, process.stdout, payload);
      if (kind === FRAME.STDERR) deliver(socket, process.stderr, payload);
      if (kind === FRAME.EXIT) resolve(ok(payload.readUInt8(0)));
    });
    socket.once("close", () => resolve(err(`lost the connection to ${name}`)));
  });
}
