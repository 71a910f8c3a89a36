/* Serves clients that attach to a container through the Unix socket `attach`.
 *
 * A client's first byte contains the flags below. All further bytes go to the container's stdin, which is the pipe that
 * the link `stdin` points to. Without that link, the container has no stdin.
 *
 * The client receives frames. Each has a stream byte (1 stdout, 2 stderr), three zero bytes, a four-byte length and the
 * data. The first frame has stream 0 and contains a timestamp. The client receives all output that is logged from that
 * time on.
 *
 * A WAITED_FOR client never loses output, because the container blocks while the client is not reading. Any other
 * client is disconnected when it falls HELD bytes behind. A WATCHES client also receives this process's PID and stdin
 * descriptor in the first frame, and an empty frame with stream 3 when the container's output ends. */
#define _GNU_SOURCE
#include "logger.h"
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <unistd.h>

enum { STDIN = 1, STDOUT = 2, STDERR = 4, ENDS_STDIN = 8, WAITED_FOR = 16, WATCHES = 32, GREETED = 128 };
enum { HEAD = 8, HELD = 1 << 20 };
struct client {
  int fd, flags, ended; /* `ended` is set when the client's input has ended. */
  char *held;           /* Unsent frames, between the offsets `from` and `to`. */
  size_t from, to;
};
static struct client clients[CLIENTS];
static int count, listener = -1, input = -1, input_ends;
static char typed[65536]; /* Input that the container has not read yet. */
static size_t typed_from, typed_to;

/* If the link `stdin` reads "anonymous", creates a pipe and points the link at it. Opening /dev/stdin blocks after the end of the input
 * if it is a named pipe, but not if it is an anonymous one. Otherwise opens the named pipe. The descriptor is also open for reading, so
 * that writing never fails. */
static int open_input(void) {
  enum { FLAGS = O_RDWR | O_NONBLOCK | O_CLOEXEC };
  char path[64] = "";
  int ends[2], both;
  if (readlink("stdin", path, sizeof path - 1) < 0 || strcmp(path, "anonymous") != 0) return open("stdin", FLAGS);
  if (pipe(ends) != 0) return -1;
  snprintf(path, sizeof path, "/proc/self/fd/%d", ends[0]);
  both = open(path, FLAGS);
  close(ends[0]);
  close(ends[1]);
  snprintf(path, sizeof path, "/proc/%d/fd/%d", (int)getpid(), both);
  if (both >= 0 && (unlink("stdin") != 0 || symlink(path, "stdin") != 0)) both = (close(both), -1);
  return both;
}

void attach_open(int inherited_input) {
  struct sockaddr_un name = {AF_UNIX, "attach"};
  mode_t before = umask(0177);
  unlink(name.sun_path);
  listener = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (bind(listener, (struct sockaddr *)&name, sizeof name) != 0 || listen(listener, CLIENTS) != 0)
    listener = (close(listener), -1);
  umask(before);
  input = inherited_input >= 0 ? inherited_input : open_input();
}

/* Writes pending input to the container, and then closes its stdin if that was requested. */
static void pass_on(void) {
  while (input >= 0 && typed_from < typed_to) {
    ssize_t n = write(input, typed + typed_from, typed_to - typed_from);
    if (n <= 0) return;
    typed_from += (size_t)n;
  }
  typed_from = typed_to = 0;
  if (input >= 0 && input_ends) input = (close(input), -1);
}

static void silence(struct client *c) {
  c->flags &= ~(STDOUT | STDERR | WAITED_FOR);
  free(c->held);
  c->held = NULL;
  c->from = c->to = 0;
}

static void end_of_input(struct client *c) {
  c->ended = 1;
  if ((c->flags & ENDS_STDIN) == 0) return;
  input_ends = 1;
  pass_on();
}

static void drop(struct client *c) {
  silence(c);
  if (!c->ended) end_of_input(c);
  c->fd = (close(c->fd), -1);
}

static void flush(struct client *c) {
  while (c->from < c->to) {
    ssize_t n = send(c->fd, c->held + c->from, c->to - c->from, MSG_NOSIGNAL | MSG_DONTWAIT);
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) return;
    if (n <= 0) { silence(c); return; }
    c->from += (size_t)n;
  }
  c->from = c->to = 0;
}

static void hold(struct client *c, const char *data, size_t length) {
  if (c->held == NULL) c->held = malloc(HELD);
  if (c->to + length > HELD && c->from > 0) {
    memmove(c->held, c->held + c->from, c->to -= c->from);
    c->from = 0;
  }
  if (c->held == NULL || c->to + length > HELD) { drop(c); return; }
  memcpy(c->held + c->to, data, length);
  c->to += length;
}

static void deliver(struct client *c, int stream, const char *data, size_t length) {
  char head[HEAD] = {(char)stream, 0, 0, 0, (char)(length >> 24), (char)(length >> 16), (char)(length >> 8), (char)length};
  struct iovec parts[2] = {{head, HEAD}, {(char *)data, length}};
  struct msghdr message = {.msg_iov = parts, .msg_iovlen = 2};
  ssize_t sent = 0;
  if (c->from == c->to) {
    sent = sendmsg(c->fd, &message, MSG_NOSIGNAL | MSG_DONTWAIT);
    if (sent < 0 && errno != EAGAIN && errno != EINTR) { silence(c); return; }
    if (sent < 0) sent = 0;
  }
  if (sent < HEAD) hold(c, head + sent, (size_t)(HEAD - sent));
  sent = sent < HEAD ? 0 : sent - HEAD;
  if (c->fd >= 0 && (size_t)sent < length) hold(c, data + sent, length - (size_t)sent);
}

void attach_send(int stream, const char *data, size_t length) {
  for (struct client *c = clients; c < clients + count; c++)
    if (c->fd >= 0 && (c->flags & (stream == 1 ? STDOUT : STDERR)) != 0) deliver(c, stream, data, length);
}

int attach_waits(void) {
  for (struct client *c = clients; c < clients + count; c++)
    if ((c->flags & WAITED_FOR) != 0 && c->from < c->to) return 1;
  return 0;
}

static void receive(struct client *c) {
  char greeting[TIME + 32];
  unsigned char flags;
  ssize_t n;
  if ((c->flags & GREETED) == 0) {
    if ((n = read(c->fd, &flags, 1)) == 1) {
      c->flags = flags | GREETED;
      now_text(greeting);
      if ((flags & WATCHES) != 0) snprintf(greeting + TIME, sizeof greeting - TIME, " %d %d", (int)getpid(), input);
      deliver(c, 0, greeting, strlen(greeting));
      return;
    }
  } else if ((n = read(c->fd, typed, sizeof typed)) > 0) {
    if ((c->flags & STDIN) == 0) return;
    typed_to = (size_t)n;
    pass_on();
    return;
  }
  if (n < 0 && (errno == EAGAIN || errno == EINTR)) return;
  end_of_input(c);
}

static int may_speak(const struct client *c) { return !c->ended && typed_from == typed_to; }

void attach_polls(struct pollfd *polls) {
  polls[0] = (struct pollfd){listener, POLLIN, 0};
  polls[1] = (struct pollfd){typed_from < typed_to ? input : -1, POLLOUT, 0};
  for (int i = 0; i < CLIENTS; i++) {
    struct client *c = &clients[i];
    short events = 0;
    if (i < count && may_speak(c)) events |= POLLIN;
    if (i < count && c->from < c->to) events |= POLLOUT;
    /* A client whose input has ended is polled even without events, to detect that it disconnects. */
    polls[2 + i] = (struct pollfd){i < count && (events != 0 || c->ended) ? c->fd : -1, events, 0};
  }
}

void attach_serve(const struct pollfd *polls) {
  int fd, left = 0;
  if (polls[1].revents != 0) pass_on();
  for (int i = 0; i < count; i++) {
    struct client *c = &clients[i];
    short seen = polls[2 + i].revents;
    if (c->fd >= 0 && (seen & (POLLOUT | POLLERR)) != 0) flush(c);
    if (c->fd >= 0 && seen != 0 && may_speak(c)) receive(c);
    else if (c->fd >= 0 && c->ended && (seen & (POLLHUP | POLLERR)) != 0) drop(c);
    if (c->fd >= 0) clients[left++] = *c;
  }
  count = left;
  while (polls[0].revents != 0 && (fd = accept4(listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC)) >= 0) {
    if (count == CLIENTS) close(fd);
    else clients[count++] = (struct client){.fd = fd};
  }
}

/* Called when the container's output has ended. Forks a child to deliver the remaining output to slow clients, because
 * containerd waits for this process and eventually kills it. */
void attach_finish(void) {
  struct pollfd polls[CLIENTS];
  int behind = 0;
  for (struct client *c = clients; c < clients + count; c++)
    if (c->fd >= 0 && (c->flags & WATCHES) != 0) deliver(c, 3, "", 0);
  for (int i = 0; i < count; i++) behind += clients[i].from < clients[i].to;
  if (behind == 0 || fork() > 0) return;
  files_leave();
  close(listener);
  if (input >= 0) close(input);
  while (behind > 0) {
    behind = 0;
    for (int i = 0; i < count; i++) {
      struct client *c = &clients[i];
      if (c->fd >= 0) flush(c);
      if (c->fd >= 0 && c->from == c->to) c->fd = (close(c->fd), -1);
      polls[i] = (struct pollfd){c->fd, POLLOUT, 0};
      behind += c->fd >= 0;
    }
    if (behind > 0) poll(polls, (nfds_t)count, -1);
  }
}
