from dask.distributed import Client
from dask_jobqueue import SLURMCluster

with SLURMCluster(cores=1, memory="1GB", walltime="00:10:00", log_directory="logs") as cluster:
    cluster.scale(jobs=2)
    with Client(cluster) as client:
        client.wait_for_workers(2)
        squares = client.map(lambda number: number**2, range(100))
        print("sum of squares:", client.submit(sum, squares).result())
