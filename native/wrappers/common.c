/* Reads the arguments and files of the wrapped programs. */
#include "wrappers.h"
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

const char *option(char **argv, const char *name) {
  for (; *argv != NULL; argv++)
    if (strcmp(*argv, name) == 0) return argv[1];
  return NULL;
}

ssize_t read_text(const char *path, char *text, size_t size) {
  int file = open(path, O_RDONLY | O_CLOEXEC);
  ssize_t length = file < 0 ? -1 : read(file, text, size - 1);
  if (file >= 0) close(file);
  text[length < 0 ? 0 : length] = 0;
  return length;
}

int is_tested(const char *wrapper, const struct stat *program) {
  char path[PATH_MAX], recorded[64] = "", actual[64];
  snprintf(path, sizeof path, "%s.tested", wrapper);
  snprintf(actual, sizeof actual, "%llu-%llu", (unsigned long long)program->st_ino,
           program->st_mtim.tv_sec * 1000000000ULL + (unsigned long long)program->st_mtim.tv_nsec);
  return readlink(path, recorded, sizeof recorded - 1) > 0 && strcmp(recorded, actual) == 0;
}
