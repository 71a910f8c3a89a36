/* Usage: datagram PATH. Sends datagrams to a Unix socket, which Node cannot do. Each datagram arrives on stdin, prefixed by its
 * length (4 bytes, little endian), and is acknowledged with a NUL byte on stdout once it is sent. Exits if a send fails. */
#include "programs.h"
#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

static char data[1 << 18];

static int take(char *to, size_t bytes) {
  for (size_t done = 0; done < bytes;) {
    ssize_t n = read(0, to + done, bytes - done);
    if (n < 0 && errno == EINTR) continue;
    if (n <= 0) return 0;
    done += (size_t)n;
  }
  return 1;
}

static int failed(const char *path) {
  fprintf(stderr, "%s: %s", path, strerror(errno));
  return 1;
}

int datagram_main(int argc, char **argv) {
  struct sockaddr_un to = {.sun_family = AF_UNIX};
  unsigned char head[4];
  if (argc != 2 || strlen(argv[1]) >= sizeof to.sun_path) return 2;
  strcpy(to.sun_path, argv[1]);
  int out = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (out < 0 || connect(out, (struct sockaddr *)&to, sizeof to) != 0) return failed(argv[1]);
  while (take((char *)head, sizeof head)) {
    uint32_t length = head[0] | head[1] << 8 | head[2] << 16 | (uint32_t)head[3] << 24;
    if (length > sizeof data) return 2;
    if (!take(data, length)) return 0;
    ssize_t sent;
    do sent = send(out, data, length, MSG_NOSIGNAL);
    while (sent < 0 && errno == EINTR);
    if (sent < 0) return failed(argv[1]);
    if (write(1, "", 1) != 1) return 0;
  }
  return 0;
}
