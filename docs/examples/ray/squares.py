import os
import socket

import ray
from ray.util.scheduling_strategies import PlacementGroupSchedulingStrategy

ray.init()
members = int(os.environ["RIMROCK_MEMBER_COUNT"])
# This waits until every member has joined.
group = ray.util.placement_group([{"CPU": 1}] * members)
ray.get(group.ready(), timeout=300)


@ray.remote
def square(number):
    return number * number, socket.gethostname()


places = [PlacementGroupSchedulingStrategy(group, index) for index in range(members)]
calls = [square.options(scheduling_strategy=places[n % members]).remote(n) for n in range(100)]
squares, hosts = zip(*ray.get(calls))
print(sum(squares), "from", ", ".join(sorted(set(hosts))))
