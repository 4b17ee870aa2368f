import { buildbot } from "./programs/buildbot.ts";
import { cassandra } from "./programs/cassandra.ts";
import { dpark } from "./programs/dpark.ts";
import { elasticsearch } from "./programs/elasticsearch.ts";
import { etcd } from "./programs/etcd.ts";
import { hama } from "./programs/hama.ts";
import { hdfs } from "./programs/hdfs.ts";
import { hpcc } from "./programs/hpcc.ts";
import { infinispan } from "./programs/infinispan.ts";
import { jupyterhub } from "./programs/jupyterhub.ts";
import { kafka } from "./programs/kafka.ts";
import { memcached } from "./programs/memcached.ts";
import { mpich } from "./programs/mpich.ts";
import { node } from "./programs/node.ts";
import { postgresqlFailover } from "./programs/postgresql-failover.ts";
import { queues } from "./programs/queue.ts";
import { rails } from "./programs/rails.ts";
import { ray } from "./programs/ray.ts";
import { s3 } from "./programs/s3.ts";
import { singularity } from "./programs/singularity.ts";
import { slurm } from "./programs/slurm.ts";
import { spark } from "./programs/spark.ts";
import { sparkMesos } from "./programs/spark-mesos.ts";
import { storm } from "./programs/storm.ts";
import { torchrun } from "./programs/torchrun.ts";
import { yarn } from "./programs/yarn.ts";
import { zookeeper } from "./programs/zookeeper.ts";
import type { Workload } from "./workload.ts";

export const workloads: readonly Workload[] = [
  etcd,
  postgresqlFailover,
  kafka,
  storm,
  zookeeper,
  memcached,
  node,
  rails,
  s3,
  ...queues,
  sparkMesos,
  hdfs,
  yarn,
  cassandra,
  singularity,
  spark,
  elasticsearch,
  hpcc,
  mpich,
  torchrun,
  ray,
  buildbot,
  slurm,
  jupyterhub,
  dpark,
  hama,
  infinispan,
];
