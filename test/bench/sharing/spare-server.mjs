/** An HTTP service with a process per CPU. Each request costs a few milliseconds of CPU time. */
import cluster from "node:cluster";
import { pbkdf2Sync } from "node:crypto";
import { createServer } from "node:http";
import { availableParallelism } from "node:os";

if (cluster.isPrimary) for (let left = availableParallelism(); left > 0; left--) cluster.fork();
else
  createServer((_request, response) =>
    response.end(pbkdf2Sync("password", "salt", 10_000, 32, "sha256")),
  ).listen(Number(process.argv[2]), "127.0.0.1");
