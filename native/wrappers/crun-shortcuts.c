/* Avoids loading crun where that is possible. Loading crun and its shared libraries takes most of the time of a call. */
#define _GNU_SOURCE
#include "wrappers.h"
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

/* A created container waits for one byte on the FIFO `exec.fifo` in its state directory, and crun regards the container as
 * running once that FIFO is gone. Unless there is a poststart hook or a notification socket, `crun start` does nothing else. */
int start_without_crun(char **argv) {
  static char spec[1 << 19];
  const char *root = option(argv, "--root"), *id = option(argv, "start");
  char path[PATH_MAX];
  struct stat found;
  ssize_t length;
  int fifo, is_started;
  if (root == NULL || id == NULL || getenv("NOTIFY_SOCKET") != NULL) return 0;
  snprintf(path, sizeof path, "%s/%s/config.json", root, id);
  length = read_text(path, spec, sizeof spec);
  if (length <= 0 || length == (ssize_t)sizeof spec - 1 || strstr(spec, "\"poststart\"") != NULL) return 0;
  snprintf(path, sizeof path, "%s/%s/exec.fifo", root, id);
  /* This fails if the container's process has died, because the FIFO then has no reader. crun reports that error. */
  if ((fifo = open(path, O_WRONLY | O_NONBLOCK | O_CLOEXEC)) < 0) return 0;
  signal(SIGPIPE, SIG_IGN);
  is_started = fstat(fifo, &found) == 0 && S_ISFIFO(found.st_mode) && unlink(path) == 0 && write(fifo, "", 1) == 1;
  signal(SIGPIPE, SIG_DFL);
  close(fifo);
  return is_started;
}

/* Opens the first executable of that name in the PATH. Returns -1 if there is none. */
static int open_in_path(const char *name) {
  char path[PATH_MAX];
  const char *directory = getenv("PATH");
  while (directory != NULL) {
    const char *end = strchrnul(directory, ':');
    snprintf(path, sizeof path, "%.*s/%s", (int)(end - directory), directory, name);
    if (access(path, X_OK) == 0) return open(path, O_RDONLY | O_CLOEXEC);
    directory = *end == 0 ? NULL : end + 1;
  }
  return -1;
}

int open_tested_crun(const char *wrapper) {
  struct stat binary;
  int crun = open_in_path("crun");
  if (crun < 0 || (fstat(crun, &binary) == 0 && is_tested(wrapper, &binary))) return crun;
  close(crun);
  return -1;
}

/* To keep containers from overwriting its binary (CVE-2019-5736), crun executes itself a second time from a copy that cannot be
 * written, unless it already runs from a sealed memory file. crun checks the seals itself, so the protection does not depend
 * on this function. */
void exec_sealed_copy(int original, char **argv) {
  enum { SEALS = F_SEAL_SEAL | F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_WRITE };
  char magic[4];
  struct stat binary;
  int copy;
  /* SELinux derives the domain of a process from the label of its binary, which a copy does not have. */
  if (access("/sys/fs/selinux/enforce", F_OK) == 0) return;
  copy = memfd_create(argv[0], MFD_CLOEXEC | MFD_ALLOW_SEALING);
  if (copy >= 0 && pread(original, magic, sizeof magic, 0) == sizeof magic && memcmp(magic, "\177ELF", sizeof magic) == 0 &&
      fstat(original, &binary) == 0 && sendfile(copy, original, NULL, (size_t)binary.st_size) == binary.st_size &&
      fcntl(copy, F_ADD_SEALS, SEALS) == 0)
    fexecve(copy, argv, environ);
  if (copy >= 0) close(copy);
}
