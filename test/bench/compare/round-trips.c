/*
 * round-trips PORT [CLIENT_NETNS SERVER_NETNS ADDRESS]...
 *
 * Opens one TCP connection for each path, and prints the median CPU time of a small request and its response in
 * microseconds, one path per line. One thread serves both ends, and the kernel forwards a packet in its sender's time,
 * so the figure contains no context switch. The paths take turns in short batches, so that other load affects them equally.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum { MAX_PATHS = 8, BATCHES = 200, BATCH_SIZE = 40, MESSAGE_BYTES = 100 };

struct path {
  int client, server;
  double micros[BATCHES];
};

static int socket_in(const char *netns) {
  const int file = open(netns, O_RDONLY);
  if (file < 0 || setns(file, CLONE_NEWNET) != 0) err(1, "cannot enter %s", netns);
  close(file);
  const int fd = socket(AF_INET, SOCK_STREAM, 0);
  if (fd < 0) err(1, "cannot create a socket in %s", netns);
  return fd;
}

static void open_path(struct path *path, char **arguments, int port) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
  const int listener = socket_in(arguments[1]), on = 1;
  if (setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
      bind(listener, (struct sockaddr *)&address, sizeof address) != 0 || listen(listener, 1) != 0)
    err(1, "cannot listen in %s", arguments[1]);
  path->client = socket_in(arguments[0]);
  address.sin_addr.s_addr = inet_addr(arguments[2]);
  if (connect(path->client, (struct sockaddr *)&address, sizeof address) != 0 ||
      (path->server = accept(listener, NULL, NULL)) < 0)
    err(1, "cannot connect to %s", arguments[2]);
  close(listener);
}

static void transfer(int from, int to) {
  static char message[MESSAGE_BYTES];
  if (write(from, message, MESSAGE_BYTES) != MESSAGE_BYTES || read(to, message, MESSAGE_BYTES) != MESSAGE_BYTES)
    err(1, "cannot transfer a message");
}

static double cpu_micros(void) {
  struct timespec time;
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return time.tv_sec * 1e6 + time.tv_nsec / 1e3;
}

static int compare(const void *a, const void *b) {
  const double left = *(const double *)a, right = *(const double *)b;
  return (left > right) - (left < right);
}

int main(int argc, char **argv) {
  static struct path paths[MAX_PATHS];
  const int count = (argc - 2) / 3;
  if (count < 1 || count > MAX_PATHS || argc != 2 + 3 * count)
    errx(2, "usage: round-trips PORT [CLIENT_NETNS SERVER_NETNS ADDRESS]...");
  for (int i = 0; i < count; i++) open_path(&paths[i], argv + 2 + 3 * i, atoi(argv[1]));
  for (int batch = 0; batch < BATCHES; batch++) {
    for (struct path *path = paths; path < paths + count; path++) {
      const double start = cpu_micros();
      for (int i = 0; i < BATCH_SIZE; i++) {
        transfer(path->client, path->server);
        transfer(path->server, path->client);
      }
      path->micros[batch] = (cpu_micros() - start) / BATCH_SIZE;
    }
  }
  for (struct path *path = paths; path < paths + count; path++) {
    qsort(path->micros, BATCHES, sizeof path->micros[0], compare);
    printf("%f\n", path->micros[BATCHES / 2]);
  }
  return 0;
}
