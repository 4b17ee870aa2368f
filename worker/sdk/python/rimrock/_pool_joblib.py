# Lets joblib, and so scikit-learn, run its batches on a pool.
from __future__ import annotations

from concurrent.futures import Future
from typing import TYPE_CHECKING, Any, Callable
from weakref import WeakSet

from joblib import parallel  # type: ignore[import-not-found,import-untyped,unused-ignore]

if TYPE_CHECKING:
    from ._pool import PoolExecutor


def use_backend(pool: PoolExecutor) -> Any:
    # Unlike `parallel_config`, this also gives `n_jobs=None` all workers in every version.
    return parallel.parallel_backend(_Backend(pool), n_jobs=-1)


class _Backend(parallel.AutoBatchingMixin, parallel.ParallelBackendBase):  # type: ignore[misc,unused-ignore]
    supports_retrieve_callback = True

    def __init__(self, pool: PoolExecutor) -> None:
        super().__init__()
        self._pool = pool
        self._futures: WeakSet[Future[Any]] = WeakSet()

    def effective_n_jobs(self, n_jobs: int | None) -> int:
        if n_jobs == 0:
            raise ValueError("n_jobs == 0 in Parallel has no meaning")
        if n_jobs is not None and n_jobs > 0:
            return n_jobs
        # With one job, joblib would make the calls in this program.
        return max(2, self._pool._max_workers + 1 + (n_jobs or -1))

    def submit(self, func: Callable[[], Any], callback: Any = None) -> Future[Any]:
        future = self._pool.submit(func)
        self._futures.add(future)
        if callback:
            future.add_done_callback(callback)
        return future

    # Its name before joblib 1.5.
    apply_async = submit

    def retrieve_result_callback(self, future: Future[Any]) -> Any:
        return future.result()

    def terminate(self) -> None:
        self.reset_batch_stats()

    def abort_everything(self, ensure_ready: bool = True) -> None:
        futures, self._futures = self._futures, WeakSet()
        self._pool._manager.stop(lambda call: call.future in futures)
