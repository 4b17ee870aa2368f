kind: run
name: solver
role: batch
instances: 3
gang: {perAgent: 1}
cpus: 2
command: ./solver
