import os
import sys

from rimrock._access import Access
from rimrock._http import Client, Endpoint
from rimrock._proxy import choose_proxy

action, url = sys.argv[1:]
if action == "choose":
    print(choose_proxy(url, os.environ) or "")
else:
    Client(Endpoint(url, "", Access(None, os.environ), os.environ), url).post(b"{}", {})
