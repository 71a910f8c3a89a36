/* Rewrites the error that crun prints if it cannot execute a container's command. */
#define _GNU_SOURCE
#include "logger.h"
#include <stdio.h>
#include <string.h>

/* If execve fails, crun prints a JSON log record as the container's only output. This replaces the record with runc's plain message,
 * which is always shorter, and returns the new length. Other text is left as it is. */
size_t plain_exec_error(char *text, size_t length) {
  static const char start[] = "{\"msg\":\"exec container process ";
  enum { MAX_COLOR_CODE = 8 };
  char *end = text + length, *record, *path, *reason, *rest, line[MOST_LINE];
  int size;
  record = memmem(text, length, start, sizeof start - 1);
  if (record == NULL || record - text > MAX_COLOR_CODE || end[-1] != '\n') return length;
  if ((path = memchr(record, '`', (size_t)(end - record))) == NULL) return length;
  if ((reason = memmem(path, (size_t)(end - path), "`: ", 3)) == NULL || reason == path) return length;
  if ((rest = memmem(reason, (size_t)(end - reason), "\",\"level\":\"error\"", 17)) == NULL || rest < reason + 4) return length;
  size = snprintf(line, sizeof line, "exec %.*s: %c%.*s%s", (int)(reason - path - 1), path + 1, reason[3] | 0x20,
                  (int)(rest - reason - 4), reason + 4, end[-2] == '\r' ? "\r\n" : "\n");
  memcpy(text, line, (size_t)size);
  return (size_t)size;
}
