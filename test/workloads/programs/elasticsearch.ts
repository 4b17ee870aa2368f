import assert from "node:assert/strict";
import type { Site } from "../site.ts";
import type { Workload } from "../workload.ts";

const NAMES = Array.from({ length: 10_000 }, (_, id) => `item-${id * 7}`);

export const elasticsearch: Workload = {
  name: "elasticsearch",
  machines: 4,
  // On other addresses, Elasticsearch needs a limit of 65,535 open files, which a host that is
  // a container may be unable to grant. On these it runs in development mode, where its startup
  // checks only warn. `expectStartupChecks` requires that it passes all the others.
  network: "127.77.0",
  patienceMs: 1_200_000,
  async prove(site) {
    await site.follow("Deploy");
    const lines = NAMES.flatMap((name, id) => [{ index: { _id: id } }, { name }]);
    site.client.write("/tmp/items", lines.map((it) => `${JSON.stringify(it)}\n`).join(""));
    const bulk = "items/_bulk?refresh=true&timeout=10m&filter_path=errors";
    assert.deepEqual(await request(site, bulk, "--json @/tmp/items"), { errors: false });
    await expectGreen(site);
    await expectStartupChecks(site);

    const [manager] = await request(site, "_cat/master?format=json");
    await site.removeMachine(manager.ip);
    await site.hostsOf("/elasticsearch", 3);
    // Until Elasticsearch notices the loss, it is green with the dead member, of the same name.
    await site.eventually("Elasticsearch has dropped the lost member", async () => {
      const nodes: { ip: string }[] = await request(site, "_cat/nodes?format=json");
      return nodes.every(({ ip }) => ip !== manager.ip);
    });
    await expectGreen(site);
    const { _shards } = await request(site, "items/_doc/after", "--json '{}'");
    assert.equal(_shards.successful, 2);
  },
};

async function request(site: Site, path: string, options = "") {
  const curl = `curl -fsS ${options} 'elasticsearch.marathon.mesos:31200/${path}'`;
  return JSON.parse(await site.eventually(`${path} succeeds`, () => site.sh(curl)));
}

async function expectGreen(site: Site): Promise<void> {
  const expected = [0, 0, 1, 1, 2, 2].map((member) => `${member}.elasticsearch.marathon.mesos`);
  await site.eventually("the cluster is green, with 2 shards on each member", async () => {
    const { status, number_of_nodes } = await request(site, "_cluster/health");
    const shards: { node: string }[] = await request(site, "_cat/shards/items?format=json");
    const nodes = shards.map(({ node }) => node).sort();
    assert.deepEqual([status, number_of_nodes, nodes], ["green", 3, expected]);
    return true;
  });
  const { hits } = await request(site, `items/_search?size=${NAMES.length}&track_total_hits=true`);
  assert.equal(hits.total.value, NAMES.length);
  const found: string[] = [];
  for (const { _id, _source } of hits.hits) found[_id] = _source.name;
  assert.deepEqual(found, NAMES);
  site.say(`green with 3 nodes and 2 shards on each; a search finds all ${NAMES.length} documents`);
}

async function expectStartupChecks(site: Site): Promise<void> {
  const log = await site.sh("rimrock exec /elasticsearch/0 -- cat stdout");
  assert.match(log, / Node: started /);
  const warnings = log.match(/(?<=WARN BootstrapChecks: ).*/g) ?? [];
  for (const warning of warnings) assert.match(warning, /^max file descriptors/);
  site.say(`failed startup checks of Elasticsearch: ${warnings.join("; ") || "none"}`);
}
