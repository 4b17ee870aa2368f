// Saves a snapshot of Redis. A job gets no address variables, so it asks its agent's DNS server.
import { execFileSync } from "node:child_process";
import { Resolver } from "node:dns/promises";

const dns = new Resolver();
dns.setServers([process.env.RIMROCK_DNS_SERVER]);
// The port "redis" of the service "db".
const [{ name, port }] = await dns.resolveSrv("_redis._db._tcp.marathon.mesos");
const [address] = await dns.resolve4(name);
execFileSync("redis-cli", ["-h", address, "-p", String(port), "--rdb", "backup.rdb"]);
console.log("Saved backup.rdb");
