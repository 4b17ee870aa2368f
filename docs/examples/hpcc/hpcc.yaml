kind: run
name: hpcc
instances: 2
gang: {perAgent: 1, launcher: true}
cpus: 1 # One rank for each CPU.
mem: 256M
retries: 1
unreachableSeconds: 10 # Starting over is quicker than the default wait of two minutes.
timeLimitSeconds: 3600
command: |
  set -e
  echo Process=4 > hpccmemf.txt # The problem's size, in MB for each rank.
  mpirun.openmpi hpcc
  sed -n '/^Begin of Summary/,$p' hpccoutf.txt
