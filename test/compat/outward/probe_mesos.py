import os
import sys

# The package's other modules need protobuf.
sys.path.insert(
    0, os.path.join(os.path.dirname(__file__), "../../../worker/sdk/python-mesos/mesos")
)
from _rimrock import access, channel, endpoint, proxy

action, url = sys.argv[1:]
if action == "choose":
    print(proxy.choose_proxy(os.environ, *channel.origin_of(url)) or "")
else:
    master = endpoint.Endpoint(endpoint.scheduler_url(url), dict, access.tls_context())
    channel.Channel(master).post(master.url, {}, b"{}")
