name: notes-${PORT}
services:
  web:
    build: {context: ., args: {NAME: "notes-${PORT}"}}
    ports: ["${PORT}:80"]
    volumes: [data:/www/data, ./site:/www/site, ./conf:/www/conf:ro]
    x-rimrock: {constraints: [[hostname, IS, vm]]}
volumes:
  data:
