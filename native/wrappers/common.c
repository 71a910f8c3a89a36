/* Reads the arguments and files of the wrapped programs. */
#include "wrappers.h"
#include <fcntl.h>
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
