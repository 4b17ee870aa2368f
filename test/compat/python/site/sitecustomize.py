"""Gives this machine a name that is not a loopback name, without DNS. Also runs on Python 2.7."""

import socket

resolve = socket.getaddrinfo
socket.getaddrinfo = lambda host, *rest: resolve(host.replace("far.test", "127.0.0.1"), *rest)
