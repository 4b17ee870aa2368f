import socket

import batchspawner  # Adds the route on which a job reports its port.

c.Authenticator.allowed_users = {"alice"}
c.JupyterHub.spawner_class = batchspawner.SlurmSpawner
c.JupyterHub.hub_ip = "0.0.0.0"
c.JupyterHub.hub_connect_ip = socket.gethostname()
c.Spawner.env_keep = ["PATH"]
c.Spawner.start_timeout = c.Spawner.http_timeout = 300
c.SlurmSpawner.exec_prefix = "runuser -u {username} --"
c.SlurmSpawner.req_nprocs = "1"
c.SlurmSpawner.req_memory = "1G"
c.SlurmSpawner.req_runtime = "8:00:00"
