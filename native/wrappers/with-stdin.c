/* Wraps the OCI runtime for a container that has stdin but no terminal. containerd does not connect the stdin of such a
 * container if it uses a log helper.
 *
 * This runs through the link `with-stdin` in the container's directory. In the same directory, the link `stdin` points
 * to a pipe, and the link `oci-runtime` contains the name or path of the real runtime. */
#define _GNU_SOURCE
#include "wrappers.h"
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

int with_stdin_main(int argc, char **argv) {
  (void)argc;
  char path[PATH_MAX], runtime[PATH_MAX];
  int folder = (int)(strrchr(argv[0], '/') - argv[0]), fd;
  ssize_t length;
  snprintf(path, sizeof path, "%.*s/oci-runtime", folder, argv[0]);
  length = readlink(path, runtime, sizeof runtime - 1);
  if (length <= 0) return perror(path), 127;
  runtime[length] = 0;
  snprintf(path, sizeof path, "%.*s/stdin", folder, argv[0]);
  /* The link exists only until the container is created. Do not block, because the log helper has either opened its end
   * or died. */
  fd = open(path, O_RDONLY | O_NONBLOCK);
  if (fd >= 0) {
    unlink(path); /* The link contains a pid, so it must not outlive this call. */
    fcntl(fd, F_SETFL, 0);
    dup2(fd, 0);
    if (fd > 0) close(fd);
  }
  argv[0] = runtime;
  execvp(runtime, argv);
  return perror(runtime), 127;
}
