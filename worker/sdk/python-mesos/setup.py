import atexit
import os
import shutil
import sys
import tempfile

from setuptools import setup

# A build may ask for one of Mesos' own distributions, as Aurora's does for mesos.executor==1.6.1.
# The default version is that of the Mesos drivers whose methods these have.
requirement = os.environ.get("RIMROCK_DISTRIBUTION") or "rimrock-mesos==1.11.0"
name, _, version = requirement.partition("==")
if not name or not version:
    raise SystemExit("RIMROCK_DISTRIBUTION must be in the form NAME==VERSION")

# setuptools would build in this folder, which belongs to root in a globally installed npm package.
# Only an editable installation needs its metadata to stay here.
options = {}
if "develop" not in sys.argv:
    scratch = tempfile.mkdtemp()
    atexit.register(shutil.rmtree, scratch, True)
    options = {"build": {"build_base": scratch}, "egg_info": {"egg_base": scratch}}

setup(
    name=name,
    version=version,
    description="Mesos' Python scheduler and executor drivers, without libmesos",
    license="Apache-2.0",
    packages=["mesos", "mesos._rimrock"],
    py_modules=["mesos_pb2"],
    python_requires=">=2.7.9",
    # Later releases of protobuf cannot load the generated code in mesos.interface.
    install_requires=["mesos.interface>=1.3", "protobuf<4"],
    options=options,
)
