// Usage: server WORK_MS START_MS [BACKLOG]
// An HTTP server on port 8080 with one worker, which each request occupies for WORK_MS. Like PHP-FPM and Gunicorn, it
// serves its queue in order and does not notice that a client has left. If BACKLOG requests are waiting, it responds with
// 503. It listens after START_MS. All delays are sleeps, so that a small machine can run dozens of these servers.
#define _GNU_SOURCE
#include <err.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

enum { PORT = 8080, CAPACITY = 1 << 16 };

// The connections with a complete request. The worker is busy with the first one until `done_ms`.
static int queue[CAPACITY];
static long first, length, done_ms;
static volatile sig_atomic_t is_stopping;

static void stop(int number) { is_stopping = number; }

static long now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

#define RESPONSE(status) "HTTP/1.1 " status "\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"

static void respond(int connection, const char *response) {
  send(connection, response, strlen(response), MSG_NOSIGNAL);
  close(connection);
}

static void watch(int events, int descriptor, unsigned flags) {
  struct epoll_event event = {.events = EPOLLIN | flags, .data.fd = descriptor};
  if (epoll_ctl(events, EPOLL_CTL_ADD, descriptor, &event) != 0) err(1, "cannot watch a socket");
}

static int open_listener(void) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(PORT)};
  int listener = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
  if (bind(listener, (struct sockaddr *)&address, sizeof address) != 0 || listen(listener, SOMAXCONN) != 0)
    err(1, "cannot listen on port %d", PORT);
  return listener;
}

int main(int count, char **arguments) {
  if (count < 3) errx(2, "usage: server WORK_MS START_MS [BACKLOG]");
  long work_ms = atol(arguments[1]), backlog = count > 3 ? atol(arguments[3]) : CAPACITY - 1;
  struct rlimit files;
  getrlimit(RLIMIT_NOFILE, &files);
  files.rlim_cur = files.rlim_max;
  setrlimit(RLIMIT_NOFILE, &files);
  signal(SIGTERM, stop);
  usleep(atol(arguments[2]) * 1000);
  int listener = open_listener(), events = epoll_create1(0);
  watch(events, listener, 0);
  while (!is_stopping || length > 0) {
    if (length > 0 && now_ms() >= done_ms) {
      respond(queue[first], RESPONSE("200 OK"));
      if (is_stopping) break;
      first = (first + 1) % CAPACITY;
      length -= 1;
      done_ms += work_ms;
      continue;
    }
    struct epoll_event event;
    long left_ms = done_ms - now_ms();
    if (epoll_wait(events, &event, 1, length == 0 ? -1 : left_ms > 0 ? left_ms : 0) != 1) continue;
    // A request has no body and fits in one segment, so each connection is read once.
    char request[4096];
    if (event.data.fd == listener) {
      int connection = accept(listener, NULL, NULL);
      if (connection >= 0) watch(events, connection, EPOLLONESHOT);
    } else if (read(event.data.fd, request, sizeof request) <= 0) {
      close(event.data.fd);
    } else if (length > backlog) {
      respond(event.data.fd, RESPONSE("503 Service Unavailable"));
    } else {
      if (length == 0) done_ms = now_ms() + work_ms;
      queue[(first + length++) % CAPACITY] = event.data.fd;
    }
  }
  return 0;
}
