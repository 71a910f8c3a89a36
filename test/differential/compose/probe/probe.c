// The program of the stand-in image. The image links it to every path that a Compose file executes, including /bin/sh, so
// none of the file's own commands run.
//
// The first process in a container becomes a server that runs until it receives a signal or the request "exit". Later
// processes, such as health checks and hooks, report their arguments to the server and succeed. Under the name "probe", the
// program is a tool for the tests:
//   probe ask REQUEST...            Sends each request to the container's server, and prints the responses.
//   probe dial tcp|udp ADDRESS PORT Prints the name of the service that responds at an IPv4 address.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

enum { MAX_SOCKETS = 256, MAX_MESSAGE = 16384, DIAL_TIMEOUT_S = 3 };

static struct pollfd sockets[MAX_SOCKETS];
static int socket_types[MAX_SOCKETS];
static int socket_count;
static char service[256];
// The distinct command lines of later processes, one per line.
static char commands[4 * MAX_MESSAGE];

// Containers can share a network namespace, so the address of the server contains the mount namespace.
static struct sockaddr_un server_address(void) {
  struct sockaddr_un address = {.sun_family = AF_UNIX};
  struct stat namespace = {0};
  stat("/proc/self/ns/mnt", &namespace);
  snprintf(address.sun_path + 1, sizeof address.sun_path - 1, "probe-%lu", (unsigned long)namespace.st_ino);
  return address;
}

static int print_response(int fd) {
  static char response[sizeof commands + 64];
  ssize_t length = recv(fd, response, sizeof response, 0);
  return length < 0 || fwrite(response, 1, length, stdout) != (size_t)length;
}

static int ask(const char *request) {
  struct sockaddr_un address = server_address();
  int fd = socket(AF_UNIX, SOCK_SEQPACKET, 0);
  int failed = connect(fd, (struct sockaddr *)&address, sizeof address) != 0 || send(fd, request, strlen(request), 0) < 0 ||
               print_response(fd);
  close(fd);
  return failed;
}

static int dial(const char *protocol, const char *host, const char *port) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(atoi(port))};
  int is_udp = strcmp(protocol, "udp") == 0;
  int fd = socket(AF_INET, is_udp ? SOCK_DGRAM : SOCK_STREAM, 0);
  alarm(DIAL_TIMEOUT_S);
  return inet_pton(AF_INET, host, &address.sin_addr) != 1 || connect(fd, (struct sockaddr *)&address, sizeof address) != 0 ||
         (is_udp && send(fd, "?", 1, 0) < 0) || print_response(fd);
}

static void watch(int fd, int type) {
  socket_types[socket_count] = type;
  sockets[socket_count++] = (struct pollfd){.fd = fd, .events = POLLIN};
}

// A port that cannot be opened is skipped. The test then reports that the port does not respond.
static void open_port(int type, int port) {
  struct sockaddr_in6 address = {.sin6_family = AF_INET6, .sin6_port = htons(port)};
  int fd = socket(AF_INET6, type, 0), on = 1;
  if (type == SOCK_STREAM) setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  if (socket_count < MAX_SOCKETS && bind(fd, (struct sockaddr *)&address, sizeof address) == 0 &&
      (type == SOCK_DGRAM || listen(fd, 64) == 0))
    watch(fd, type);
  else
    close(fd);
}

// Requests: "name SERVICE", "tcp PORT", "udp PORT", "ran COMMAND", "pid", "commands" and "exit CODE".
static void handle_request(int fd) {
  char request[MAX_MESSAGE] = {0};
  int number;
  if (recv(fd, request, sizeof request - 1, 0) <= 0 || sscanf(request, "name %255s", service) == 1) return;
  if (sscanf(request, "tcp %d", &number) == 1) open_port(SOCK_STREAM, number);
  else if (sscanf(request, "udp %d", &number) == 1) open_port(SOCK_DGRAM, number);
  else if (sscanf(request, "exit %d", &number) == 1) exit(number);
  else if (strcmp(request, "pid") == 0) dprintf(fd, "%d", getpid());
  else if (strcmp(request, "commands") == 0) send(fd, commands, strlen(commands), 0);
  else if (strncmp(request, "ran ", 4) == 0 && !strstr(commands, request) && strlen(commands) + strlen(request) < sizeof commands) {
    strcat(commands, request);
    dprintf(STDOUT_FILENO, "%s", request);
  }
}

static void stop(int number) {
  char line[] = {'s', 'i', 'g', 'n', 'a', 'l', ' ', '0' + number / 10, '0' + number % 10, '\n'};
  _exit(write(STDOUT_FILENO, line, sizeof line) < 0);
}

static int serve(int control) {
  const int signals[] = {SIGHUP, SIGINT, SIGQUIT, SIGUSR1, SIGUSR2, SIGTERM, SIGPWR};
  for (size_t i = 0; i < sizeof signals / sizeof *signals; i++) signal(signals[i], stop);
  signal(SIGPIPE, SIG_IGN);
  watch(control, SOCK_SEQPACKET);
  while (poll(sockets, socket_count, -1) >= 0) {
    for (int i = 0; i < socket_count; i++) {
      if (!sockets[i].revents) continue;
      if (socket_types[i] == SOCK_DGRAM) {
        struct sockaddr_in6 peer;
        socklen_t length = sizeof peer;
        char byte;
        if (recvfrom(sockets[i].fd, &byte, 1, 0, (struct sockaddr *)&peer, &length) >= 0)
          sendto(sockets[i].fd, service, strlen(service), 0, (struct sockaddr *)&peer, length);
        continue;
      }
      int fd = accept(sockets[i].fd, NULL, NULL);
      if (socket_types[i] == SOCK_STREAM) send(fd, service, strlen(service), 0);
      else handle_request(fd);
      close(fd);
    }
  }
  return 1;
}

static int report_command(char **argv) {
  char request[MAX_MESSAGE] = "ran";
  for (; *argv; argv++) snprintf(request + strlen(request), sizeof request - strlen(request) - 1, " [%s]", *argv);
  for (char *newline; (newline = strchr(request, '\n'));) *newline = ' ';
  return ask(strcat(request, "\n"));
}

int main(int argc, char **argv) {
  if (strcmp(basename(argv[0]), "probe") == 0) {
    if (argc == 5 && strcmp(argv[1], "dial") == 0) return dial(argv[2], argv[3], argv[4]);
    for (int i = 2; i < argc; i++)
      if (ask(argv[i]) != 0) return 1;
    return 0;
  }
  // A RUN step of a build succeeds without doing anything.
  char hostname[256] = {0};
  if (gethostname(hostname, sizeof hostname - 1) == 0 && strcmp(hostname, "buildkitsandbox") == 0) return 0;

  struct sockaddr_un address = server_address();
  int control = socket(AF_UNIX, SOCK_SEQPACKET, 0);
  if (bind(control, (struct sockaddr *)&address, sizeof address) != 0) return report_command(argv);
  return listen(control, 64) != 0 || serve(control);
}
