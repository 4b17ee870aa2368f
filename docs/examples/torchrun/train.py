"""Fits y = 3x + 2 on all ranks together, and resumes from the checkpoint if there is one."""
import os
import sys
import time

import torch
import torch.distributed as dist
from torch.nn.parallel import DistributedDataParallel

STEPS = 300
checkpoint = sys.argv[1]

dist.init_process_group("gloo")
rank, ranks = dist.get_rank(), dist.get_world_size()
line = torch.nn.Linear(1, 1)
done = 0
if os.path.exists(checkpoint):
    saved = torch.load(checkpoint)
    line.load_state_dict(saved["model"])
    done = saved["step"]
    print(f"rank {rank} resumes after step {done}", flush=True)
model = DistributedDataParallel(line)
optimizer = torch.optim.SGD(model.parameters(), lr=0.05)

for step in range(done + 1, STEPS + 1):
    x = torch.randn(64, 1, generator=torch.Generator().manual_seed(step * ranks + rank))
    optimizer.zero_grad()
    torch.nn.functional.mse_loss(model(x), 3 * x + 2).backward()
    optimizer.step()
    time.sleep(0.05)  # A real model takes longer.
    if rank == 0 and step % 20 == 0:
        # A rename is atomic, so a machine that is lost while saving leaves the previous checkpoint.
        torch.save({"model": line.state_dict(), "step": step}, checkpoint + ".new")
        os.replace(checkpoint + ".new", checkpoint)

if rank == 0:
    print(f"step {STEPS} on {ranks} ranks: y = {line.weight.item():.2f} x + {line.bias.item():.2f}")
dist.destroy_process_group()
