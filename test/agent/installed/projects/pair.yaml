name: pair
services:
  near:
    build: {context: ., args: {NAME: near}}
    ports: ["8001:80"]
    x-rimrock: {hosts: [near.test], constraints: [[hostname, IS, vm]]}
  far:
    build: {context: ., args: {NAME: far}}
    ports: ["8002:80"]
    x-rimrock: {hosts: [far.test], constraints: [[hostname, IS, node1]]}
