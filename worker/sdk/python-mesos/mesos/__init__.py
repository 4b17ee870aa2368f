# mesos.interface shares this package. Its .pth file may keep this file from running, and pex runs
# it before the other distributions are on the path, so it must not define or import anything.
__path__ = __import__("pkgutil").extend_path(__path__, __name__)
