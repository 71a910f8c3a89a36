/* Swaps two files in a tight loop, as a container that shares a volume could. Exits when its stdin closes. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>

int main(int argc, char **argv) {
  struct pollfd end = {0, POLLIN, 0};
  while (argc == 3 && poll(&end, 1, 0) == 0)
    for (int i = 0; i < 100; i++) if (renameat2(AT_FDCWD, argv[1], AT_FDCWD, argv[2], RENAME_EXCHANGE) != 0) return 1;
  return argc != 3;
}
