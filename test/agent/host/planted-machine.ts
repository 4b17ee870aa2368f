/**
 * A mount namespace with an installed agent in it. Its /etc, /opt and /usr/local are overlays, and
 * its /run and /srv are empty, so nothing that a test or a task writes there reaches this machine.
 */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { agentBundle, temporaryDirectory } from "./agent-process.ts";

/** Every planted file of the agent, and every file that only root may read, has this word. */
export const PLANTED = "planted-secret";
export const UNIT = "/etc/systemd/system/rimrock-agent.service";

const PLANT = `set -e
mount -t tmpfs planted "$1"
for folder in etc opt usr/local; do
  mkdir -p "$1/$folder/upper" "$1/$folder/work"
  mount -t overlay planted -o "lowerdir=/$folder,upperdir=$1/$folder/upper,workdir=$1/$folder/work" "/$folder"
done
mkdir -p /etc/rimrock /etc/systemd/system /opt/rimrock /usr/local/bin
cp "$2" /opt/rimrock/rimrock-agent.mjs
for folder in /run /srv; do mount -t tmpfs -o mode=755 planted $folder; done
echo "// ${PLANTED}" >>/opt/rimrock/rimrock-agent.mjs
echo '{"attributes": "note:${PLANTED}"}' | tee /etc/rimrock/agent.json >/srv/agent.json
for file in ${UNIT} /usr/local/bin/rimrock-agent /etc/root-only /run/socket; do echo ${PLANTED} >$file; done
chmod 600 /etc/root-only
echo public >/etc/public
mkdir -p -m 777 /srv/data /srv/models /srv/other /srv/disk /srv/data/part
mount -t tmpfs planted /srv/disk
echo model >/srv/models/file
ln -s /etc /srv/data/out
echo "member:x:4321:4321::/:/bin/sh" >>/etc/passwd
echo "privileged:x:4322:member" >>/etc/group
echo ready
read -r end`;

export async function plantMachine() {
  const argv = ["sh", "-c", PLANT, "sh", temporaryDirectory(), await agentBundle()];
  const holder = spawn("unshare", ["--mount", "--propagation", "private", ...argv], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  const [said] = await Promise.race([once(holder.stdout, "data"), once(holder, "exit")]);
  if (String(said) !== "ready\n") throw new Error("the files could not be planted");
  const enter = ["--mount", "--target", String(holder.pid)];
  const installed = 'node=$1; shift 2; exec "$node" /opt/rimrock/rimrock-agent.mjs "$@"';
  return {
    /** The prefix of a command that runs on it. */
    through: ["nsenter", ...enter],
    /** The same for `startAgent`, which then runs the installed file. */
    throughInstalled: ["nsenter", ...enter, "sh", "-c", installed, "sh"],
    shell: (script: string): string =>
      execFileSync("nsenter", [...enter, "sh", "-c", script], { encoding: "utf8" }),
    remove: (): void => void holder.stdin.end(),
  };
}
