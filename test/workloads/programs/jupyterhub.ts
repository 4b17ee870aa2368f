import assert from "node:assert/strict";
import { commandsOf } from "../readme.ts";
import type { Workload } from "../workload.ts";

const TOKEN = "a-token-of-the-test";
const TEST_SETTINGS = `c.JupyterHub.api_tokens = {"${TOKEN}": "alice"}`;
const CURL = `curl -fsS -H 'Authorization: token ${TOKEN}'`;
const SERVER = "http://client:8000/hub/api/users/alice/server";
const FILES = "http://client:8000/user/alice/api/contents";

export const jupyterhub: Workload = {
  name: "jupyterhub",
  machines: 1,
  sharedDirectory: "/data",
  async prove(site) {
    for (const machine of [site.client, ...site.machines])
      await machine.sh("useradd -u 4001 -d /data/alice -s /bin/bash alice");
    await site.sh(`install -d -o alice /data/alice; echo hello >/data/alice/note.txt
      rimrock token create --kind framework --principal alice >/data/alice/token
      unset RIMROCK_TOKEN XDG_CONFIG_HOME; runuser -u alice -- rimrock login $RIMROCK_MASTER --token-file /data/alice/token
      echo '${TEST_SETTINGS}' >>jupyterhub_config.py`);
    site.start(
      `unset RIMROCK_TOKEN XDG_CONFIG_HOME; exec >/tmp/hub.log 2>&1\n${commandsOf("jupyterhub", "Deploy")}`,
    );
    await site.eventually("the hub responds", () => site.sh(`${CURL} http://client:8000/hub/api`));
    await site.sh(`${CURL} -X POST ${SERVER}`);
    const note = await site.eventually("alice's server responds", async () =>
      JSON.parse(await site.sh(`${CURL} ${FILES}/note.txt`)),
    );
    assert.equal(note.content, "hello\n");
    const jobs = () => site.sh("squeue --noheader --format '%u %T %N'");
    assert.equal(await jobs(), "alice RUNNING node1");
    site.say("alice's server runs as a job, and serves her files");
    await site.sh(`${CURL} -X DELETE ${SERVER}`);
    await site.eventually("the job ends", async () => (await jobs()) === "");
    site.say("stopping the server ended the job");
  },
};
