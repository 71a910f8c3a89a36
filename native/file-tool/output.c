/* Buffers the standard output. */
#include "tool.h"

static char out[1 << 18];
static size_t used;

void flush(void) {
  for (size_t done = 0; done < used;) {
    ssize_t n = write(1, out + done, used - done);
    if (n < 0 && errno == EINTR) continue;
    if (n <= 0) exit(FAILED); /* The reader has closed the pipe. */
    done += (size_t)n;
  }
  used = 0;
}

void put(const void *data, size_t bytes) {
  for (const char *from = data; bytes > 0;) {
    size_t part = bytes < sizeof out - used ? bytes : sizeof out - used;
    memcpy(out + used, from, part);
    used += part;
    from += part;
    bytes -= part;
    if (used == sizeof out) flush();
  }
}

size_t put_from(int file, size_t bytes, const char *name) {
  if (used == sizeof out) flush();
  size_t room = sizeof out - used;
  ssize_t n = read(file, out + used, bytes < room ? bytes : room);
  int problem = errno;
  /* A mounted file of the kernel, such as one from /proc, can refuse to be read. */
  if (n < 0 && !is_kernels(file)) fail(FAILED, "read %.1000s: %s", name, strerror(problem));
  if (n <= 0) return 0;
  used += (size_t)n;
  return (size_t)n;
}
