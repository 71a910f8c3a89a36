/* Reports fatal errors. */
#include "tool.h"
#include <stdarg.h>

void fail(int code, const char *format, ...) {
  va_list list;
  va_start(list, format);
  vfprintf(stderr, format, list);
  va_end(list);
  exit(code);
}

void fail_at(const char *path) {
  fail(errno == ENOENT || errno == ELOOP ? NOT_FOUND : errno == ENOTDIR || errno == ENAMETOOLONG ? REFUSED : FAILED, "%s: %s", path, strerror(errno));
}
