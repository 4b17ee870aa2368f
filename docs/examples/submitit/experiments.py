import time

import submitit


class Training:
    """Continues after its time limit, because submitit saves it on a signal and requeues it."""

    epoch = 0

    def __call__(self, epochs):
        first = self.epoch
        while self.epoch < epochs:
            self.epoch += 1
            # The first attempt is too slow to finish.
            time.sleep(600 if first == 0 else 0)
        return f"epochs {first + 1} to {epochs} ran after the checkpoint"

    def checkpoint(self, epochs):
        return submitit.helpers.DelayedSubmission(self, epochs)


executor = submitit.AutoExecutor(folder="logs", cluster="slurm")
executor.update_parameters(timeout_min=5, slurm_signal_delay_s=30, mem_gb=1)
with executor.batch():
    squares = [executor.submit(pow, number, 2) for number in range(4)]
broken = executor.submit(divmod, 1, 0)
# The signal comes 10 s after the start.
executor.update_parameters(timeout_min=1, slurm_signal_delay_s=50)
training = executor.submit(Training(), 3)

print("squares:", [job.result() for job in squares])
print("error:", str(broken.exception()).split("ZeroDivisionError: ")[1].splitlines()[0])
print(training.result())
