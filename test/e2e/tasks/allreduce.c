/*
 * Sums rank + 1 over all ranks, in a buffer too large for one message, and checks the result. Each
 * rank reports its member and whether it runs in that member's sandbox. It then waits until the file
 * named by its argument exists.
 *
 * The wait avoids a bug of MPICH 4.0 over TCP: MPI_Finalize hangs if one rank enters it while another
 * is still in an earlier call (pmodels/mpich#6596).
 */
#include <mpi.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define COUNT 100000
static int own[COUNT], sums[COUNT];

int main(int argc, char **argv) {
  int rank, size;
  char cwd[4096];
  MPI_Init(&argc, &argv);
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  MPI_Comm_size(MPI_COMM_WORLD, &size);
  for (int i = 0; i < COUNT; i++) own[i] = (rank + 1) * i;
  MPI_Allreduce(own, sums, COUNT, MPI_INT, MPI_SUM, MPI_COMM_WORLD);
  for (int i = 0; i < COUNT; i++)
    if (sums[i] != size * (size + 1) / 2 * i) MPI_Abort(MPI_COMM_WORLD, 3);
  int isAtHome = getcwd(cwd, sizeof cwd) && strcmp(cwd, getenv("MESOS_SANDBOX")) == 0;
  printf("rank %d of %d: sum %d on member %s in %s\n", rank, size, sums[1],
         getenv("RIMROCK_MEMBER_INDEX"), isAtHome ? "its sandbox" : cwd);
  fflush(stdout);
  while (argc > 1 && access(argv[1], F_OK) != 0) usleep(20000);
  MPI_Finalize();
  return 0;
}
