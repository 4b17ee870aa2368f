kind: job
name: backup
schedule: {cron: "30 2 * * *", zone: Europe/Paris}
retries: 2
mem: 128M
env:
  DB_NAME: _redis._db._tcp.marathon.mesos
  REDISCLI_AUTH: {secret: db-password}
command:
  - node
  - --input-type=module
  - -e
  - |
    import { execFileSync } from "node:child_process";
    import { Resolver } from "node:dns/promises";

    const dns = new Resolver();
    dns.setServers(["127.0.0.1:8053"]); // the agent on this machine
    const [{ name, port }] = await dns.resolveSrv(process.env.DB_NAME);
    const [address] = await dns.resolve4(name);
    execFileSync("redis-cli", ["-h", address, "-p", String(port), "--rdb", "backup.rdb"]);
    console.log("Saved backup.rdb");
