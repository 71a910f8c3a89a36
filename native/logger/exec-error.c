/* Rewrites the error that crun prints if it cannot execute a container's command. */
#define _GNU_SOURCE
#include "logger.h"
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Reads the rest of a line, and returns its new length. On Debian 13, crun writes its record in several pieces. */
static size_t complete_line(int fd, char *text, size_t length, size_t capacity) {
  enum { MAX_PIECES = 8, WAIT_MS = 500 };
  struct pollfd input = {.fd = fd, .events = POLLIN};
  ssize_t n;
  int pieces;
  for (pieces = 1; pieces < MAX_PIECES && text[length - 1] != '\n' && length < capacity; pieces++) {
    if (poll(&input, 1, WAIT_MS) <= 0 || (n = read(fd, text + length, capacity - length)) <= 0) break;
    length += (size_t)n;
  }
  return length;
}

/* If execve fails, crun prints a JSON log record as the container's only output. This replaces the record with runc's plain message,
 * which is always shorter, and returns the new length. Other text is left as it is. */
size_t plain_exec_error(int fd, char *text, size_t length, size_t capacity) {
  static const char start[] = "{\"msg\":\"exec container process ";
  enum { MAX_COLOR_CODE = 8 };
  char *end, *record, *path, *reason, *rest, line[MOST_LINE];
  int size;
  record = memmem(text, length, start, sizeof start - 1);
  if (record == NULL || record - text > MAX_COLOR_CODE) return length;
  length = complete_line(fd, text, length, capacity);
  end = text + length;
  if (end[-1] != '\n') return length;
  if ((path = memchr(record, '`', (size_t)(end - record))) == NULL) return length;
  if ((reason = memmem(path, (size_t)(end - path), "`: ", 3)) == NULL || reason == path) return length;
  if ((rest = memmem(reason, (size_t)(end - reason), "\",\"level\":\"error\"", 17)) == NULL || rest < reason + 4) return length;
  size = snprintf(line, sizeof line, "exec %.*s: %c%.*s%s", (int)(reason - path - 1), path + 1, reason[3] | 0x20,
                  (int)(rest - reason - 4), reason + 4, end[-2] == '\r' ? "\r\n" : "\n");
  memcpy(text, line, (size_t)size);
  return (size_t)size;
}
