/* Connects stdin and stdout to a TCP port in another network namespace.
 *
 * Usage: port-link NAMESPACE PORT, for example `port-link /proc/PID/ns/net 80`.
 *
 * It dials the loopback addresses, so it also reaches servers that listen only inside their container. It writes a zero
 * byte to stdout once connected, or an error message to stderr. */
#define _GNU_SOURCE
#include "programs.h"
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

static char data[1 << 16];
static int port;

static int failed(void) {
  fputs(strerror(errno), stderr);
  return 1;
}

/* Shuts down both directions, which also interrupts a write to a server that does not read. */
static void hang_up(int signal) {
  (void)signal;
  shutdown(port, SHUT_RDWR);
}

static int dial(int number) {
  struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = htons(number)};
  struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_port = htons(number), .sin6_addr = in6addr_loopback};
  v4.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  int to = socket(AF_INET, SOCK_STREAM, 0);
  if (to >= 0 && connect(to, (struct sockaddr *)&v4, sizeof v4) == 0) return to;
  int why = errno;
  if (to >= 0) close(to);
  to = socket(AF_INET6, SOCK_STREAM, 0);
  if (to >= 0 && connect(to, (struct sockaddr *)&v6, sizeof v6) == 0) return to;
  errno = why;
  return -1;
}

/* Copies data until `from` reaches EOF or the peer of `to` disconnects. */
static void copy(int from, int to) {
  struct pollfd ends[] = {{.fd = from, .events = POLLIN}, {.fd = to}};
  for (;;) {
    if (poll(ends, 2, -1) < 0) {
      if (errno == EINTR) continue;
      return;
    }
    if (ends[1].revents != 0) return;
    if (ends[0].revents == 0) continue;
    ssize_t got = read(from, data, sizeof data);
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0) return;
    for (ssize_t done = 0; done < got;) {
      ssize_t sent = write(to, data + done, (size_t)(got - done));
      if (sent < 0 && errno == EINTR) continue;
      if (sent < 0) return;
      done += sent;
    }
  }
}

int port_link_main(int argc, char **argv) {
  if (argc != 3) return 2;
  int namespace = open(argv[1], O_RDONLY | O_CLOEXEC);
  if (namespace < 0 || setns(namespace, CLONE_NEWNET) != 0) return failed();
  port = dial(atoi(argv[2]));
  if (port < 0) return failed();
  int at_once = 1;
  setsockopt(port, IPPROTO_TCP, TCP_NODELAY, &at_once, sizeof at_once);
  signal(SIGPIPE, SIG_IGN);
  signal(SIGTERM, hang_up);
  if (write(1, "", 1) != 1) return 0;
  /* Use one process per direction, so that neither blocks the other. */
  switch (fork()) {
  case -1:
    return failed();
  case 0:
    copy(port, 1);
    shutdown(1, SHUT_WR);
    return 0;
  default:
    close(1);
    copy(0, port);
    shutdown(port, SHUT_WR);
    wait(NULL);
    return 0;
  }
}
