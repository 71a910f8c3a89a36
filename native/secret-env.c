/* Sets environment variables to the contents of files, and executes a command.
 *
 * Usage: secret-env NAME=FILE... -- COMMAND [ARGUMENT...]
 *
 * This program runs in containers, from a separate copy of the binary. As in a shell, the exit code is 127 if the
 * command does not exist, and 126 for any other failure. */
#define _GNU_SOURCE
#include "programs.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* The kernel's limit for NAME=VALUE with its terminating zero byte (MAX_ARG_STRLEN with 4 KiB pages). */
#define MAX_ENTRY_BYTES (128 * 1024)

static char value[MAX_ENTRY_BYTES];

/* Sets the variable. Returns NULL, or the reason for a failure, which never contains the value. */
static const char *set_from_file(const char *name, const char *path) {
  int file = open(path, O_RDONLY | O_CLOEXEC);
  if (file < 0) return errno == EACCES ? "permission denied: check the uid and mode of the secret" : strerror(errno);
  size_t size = 0;
  while (size < sizeof value) {
    ssize_t got = read(file, value + size, sizeof value - size);
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) return strerror(errno);
    if (got == 0) break;
    size += (size_t)got;
  }
  close(file);
  if (strlen(name) + size + 2 > MAX_ENTRY_BYTES) return "an environment variable is limited to 128 KiB";
  if (memchr(value, 0, size) != NULL) return "an environment variable cannot contain a zero byte";
  value[size] = 0;
  return setenv(name, value, 1) == 0 ? NULL : strerror(errno);
}

int secret_env_main(int argc, char **argv) {
  int at = 1;
  for (char *equals; at < argc && (equals = strchr(argv[at], '=')) != NULL; at++) {
    *equals = 0;
    const char *reason = set_from_file(argv[at], equals + 1);
    if (reason == NULL) continue;
    fprintf(stderr, "cannot set %s from the secret %s: %s\n", argv[at], equals + 1, reason);
    return 126;
  }
  if (at + 1 >= argc || strcmp(argv[at], "--") != 0) {
    fputs("usage: secret-env NAME=FILE... -- COMMAND [ARGUMENT...]\n", stderr);
    return 126;
  }
  char **command = argv + at + 1;
  execvp(command[0], command);
  int why = errno;
  fprintf(stderr, "exec %s: %s\n", command[0], strerror(why));
  return why == ENOENT ? 127 : 126;
}
