kind: service
name: munge
cpus: 0.1
mem: 64M
volumes: [{secret: munge-key, path: munge.key}]
command: mkdir -p /run/munge && exec /usr/sbin/munged --foreground --force --key-file munge.key
rimrock: {everyAgent: true}
---
kind: service
name: slurm
dependencies: [/munge]
cpus: 0.5
mem: 256M
ports: [31817]
volumes: [{name: state, size: 100M}]
files: [slurm.conf, cgroup.conf]
env: {SLURM_CONF: ./slurm.conf}
command: |
  echo "StateSaveLocation=$PWD/state" >> slurm.conf
  exec /usr/sbin/slurmctld -D -f $PWD/slurm.conf
healthChecks: [{protocol: COMMAND, command: {value: scontrol ping | grep -q UP}, intervalSeconds: 5}]
rimrock: {set: {}}
---
kind: service
name: slurm-node
dependencies: [/slurm]
cpus: 2
mem: 1G
ports: [31818]
files: [busy.sh]
command: |
  trap 'scontrol delete nodename=$(hostname -s); kill $!' TERM
  /usr/sbin/slurmd -D -Z --conf-server 0.slurm.marathon.mesos:31817 --conf "CPUs=2 RealMemory=900" &
  wait
rimrock:
  drainSeconds: 0
  pool:
    max: 10
    demand:
      from: /slurm
      command: nodes=$(squeue --noheader --format %D) && echo "$nodes" | awk '{ sum += $1 } END { print sum }'
    busy: {command: sh busy.sh}
    idleSeconds: 20
