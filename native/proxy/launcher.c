/* shoal-proxy NETNS ROOT CONFIG SOCKETS ID LOG ipv4|dual|none HTTP_PORT HTTPS_PORT PROGRAM [ARGUMENT...]
 *
 * Listens on both ports in the caller's network namespace, and runs PROGRAM in a sandbox with those sockets as file
 * descriptors 3 and 4 (IPv4), and 5 and 6 (IPv6). With `none`, there are no sockets. If PROGRAM exits, it is restarted with backoff, and new connections
 * wait in the sockets' queues. If its first run fails quickly with code 1, it cannot work and the launcher exits.
 * PROGRAM's standard error goes to the file LOG, and its standard output, which has the lines of the access log, goes to
 * LOG.requests. Both files are rotated. The launcher never accepts a connection.
 *
 * The launcher closes its standard error once it listens. Any earlier output is the reason for a failure.
 * SIGTERM stops PROGRAM, first with SIGUSR1, and then the launcher exits. The removal of NETNS has the same effect,
 * because PROGRAM can then reach no task. */
#include "launcher.h"
#include "../programs.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <netinet/in.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { FIRST_LISTENER = 3, PORT_ARGUMENT = 8, PROGRAM_ARGUMENT = 10 };
enum { FIRST_DELAY_MS = 50, LAST_DELAY_MS = 5000, STABLE_AFTER_MS = 10000, STOP_GRACE_MS = 3000 };
enum { LOG_MAX_BYTES = 1 << 20, CHECK_PERIOD_MS = 1000 };
enum { REQUESTS_MAX_BYTES = 8 << 20, REQUESTS_PIPE_BYTES = 1 << 20, REQUESTS_GATHER_MS = 5 };

struct log {
  char path[PATH_MAX - sizeof ".1"];
  off_t max_bytes;
  int file;
};

static struct log messages = {.max_bytes = LOG_MAX_BYTES, .file = -1};
static struct log requests = {.max_bytes = REQUESTS_MAX_BYTES, .file = -1};
static int requests_pipe[2];
static int listeners;

static long long now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

/* Appends to a log. A failure loses the text, because the proxy must not depend on its logs. */
static void append_to(struct log *log, const char *text, size_t length) {
  if (log->file >= 0 && lseek(log->file, 0, SEEK_END) >= log->max_bytes) {
    char previous[PATH_MAX];
    snprintf(previous, sizeof previous, "%s.1", log->path);
    if (rename(log->path, previous) < 0) unlink(log->path);
    close(log->file);
    log->file = -1;
  }
  if (log->file < 0) log->file = open(log->path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
  if (log->file >= 0 && write(log->file, text, length) < 0) return;
}

static void append_log(const char *text, size_t length) { append_to(&messages, text, length); }

/* Copies pending lines of the access log. The pause lets one wake-up cover many requests. */
static void copy_requests(void) {
  static char text[1 << 16];
  const ssize_t length = read(requests_pipe[0], text, sizeof text);
  if (length > 0) append_to(&requests, text, length);
  if (length < (ssize_t)sizeof text) poll(NULL, 0, REQUESTS_GATHER_MS);
}

/* Creates the pipe and the file for the access log. The file's existence shows shoald that this launcher writes it. */
static void open_requests(void) {
  snprintf(requests.path, sizeof requests.path, "%.*s.requests", PATH_MAX - 16, messages.path);
  if (pipe2(requests_pipe, O_CLOEXEC) < 0) proxy_fail("cannot start");
  fcntl(requests_pipe[0], F_SETPIPE_SZ, REQUESTS_PIPE_BYTES);
  append_to(&requests, "", 0);
}

static void log_exit(int status) {
  char line[80];
  const int length = WIFSIGNALED(status) ? snprintf(line, sizeof line, "the proxy was killed by signal %d\n", WTERMSIG(status))
                                         : snprintf(line, sizeof line, "the proxy exited with code %d\n", WEXITSTATUS(status));
  append_log(line, length);
}

/* Returns a socket that listens on all addresses of one family. */
static int listen_on(const char *port, int is_ipv6) {
  const int on = 1;
  const struct sockaddr_in6 any6 = {.sin6_family = AF_INET6, .sin6_port = htons(atoi(port))};
  const struct sockaddr_in any4 = {.sin_family = AF_INET, .sin_port = any6.sin6_port};
  const int fd = socket(is_ipv6 ? AF_INET6 : AF_INET, SOCK_STREAM, 0);
  if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
      (!is_ipv6 || setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof on) == 0) &&
      (is_ipv6 ? bind(fd, (const struct sockaddr *)&any6, sizeof any6) : bind(fd, (const struct sockaddr *)&any4, sizeof any4)) == 0 &&
      listen(fd, INT_MAX) == 0)
    return fd;
  if (errno == EADDRINUSE) dprintf(STDERR_FILENO, "port %s/tcp is already in use on this host\n", port);
  else dprintf(STDERR_FILENO, "cannot listen on port %s/tcp: %s\n", port, strerror(errno));
  _exit(1);
}

/* Starts the program as the first process of a PID namespace, so that its own children exit with it. */
static pid_t start(const struct sandbox *sandbox, char **argv, int output) {
  const pid_t pid = syscall(SYS_clone, CLONE_NEWPID | CLONE_NEWNS | CLONE_NEWIPC | SIGCHLD, NULL, NULL, NULL, NULL);
  if (pid != 0) return pid;
  dup2(requests_pipe[1], STDOUT_FILENO);
  dup2(output, STDERR_FILENO);
  enter_sandbox(sandbox);
  /* A change of the user clears this setting, so it comes last. */
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  sigset_t none;
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, NULL);
  execv(argv[0], argv);
  proxy_fail(argv[0]);
}

static int open_signals(void) {
  sigset_t handled;
  sigemptyset(&handled);
  sigaddset(&handled, SIGCHLD);
  sigaddset(&handled, SIGTERM);
  sigaddset(&handled, SIGPIPE);
  sigprocmask(SIG_BLOCK, &handled, NULL);
  return signalfd(-1, &handled, SFD_CLOEXEC | SFD_NONBLOCK);
}

/* Copies pending output to the log, and returns the next signal or 0. Waits until `due_ms` if it is not 0, and for at most one period. */
static int next_signal(int signals, int output, long long due_ms) {
  struct pollfd sources[] = {{.fd = output, .events = POLLIN}, {.fd = signals, .events = POLLIN}, {.fd = requests_pipe[0], .events = POLLIN}};
  const long long left_ms = due_ms - now_ms();
  if (poll(sources, 3, due_ms == 0 || left_ms > CHECK_PERIOD_MS ? CHECK_PERIOD_MS : left_ms < 0 ? 0 : (int)left_ms) <= 0) return 0;
  static char text[1 << 16];
  const ssize_t length = sources[0].revents == 0 ? 0 : read(output, text, sizeof text);
  if (length > 0) append_log(text, length);
  if (sources[2].revents != 0) copy_requests();
  struct signalfd_siginfo received;
  return read(signals, &received, sizeof received) == sizeof received ? (int)received.ssi_signo : 0;
}

static void supervise(const struct sandbox *sandbox, char **argv, int signals, const int output[2]) {
  pid_t child = 0;
  int is_stopping = 0, starts = 0, delay_ms = FIRST_DELAY_MS;
  /* When to start the program or, during a stop, when to kill it. 0 means never. */
  long long due_ms = now_ms(), started_ms = 0;
  while (child > 0 || !is_stopping) {
    const int received = next_signal(signals, output[0], due_ms);
    int status, has_exited = 0;
    const int is_detached = starts > 0 && access(sandbox->netns, F_OK) < 0 && errno == ENOENT;
    if ((received == SIGTERM || is_detached) && !is_stopping) {
      is_stopping = 1;
      for (int i = 0; i < listeners; i++) close(FIRST_LISTENER + i);
      if (child > 0) kill(child, SIGUSR1);
      due_ms = now_ms() + STOP_GRACE_MS;
    }
    if (child > 0 && waitpid(child, &status, WNOHANG) == child) {
      log_exit(status);
      is_stopping |= starts == 1 && WIFEXITED(status) && WEXITSTATUS(status) == 1 && now_ms() - started_ms < STABLE_AFTER_MS;
      has_exited = 1;
    } else if (due_ms != 0 && now_ms() >= due_ms) {
      due_ms = 0;
      if (child > 0) kill(child, SIGKILL);
      if (is_stopping) continue;
      started_ms = now_ms();
      starts++;
      child = start(sandbox, argv, output[1]);
      has_exited = child < 0;
      if (has_exited) dprintf(output[1], "cannot create a process: %s\n", strerror(errno));
    }
    if (!has_exited) continue;
    child = 0;
    if (now_ms() - started_ms > STABLE_AFTER_MS) delay_ms = FIRST_DELAY_MS;
    due_ms = now_ms() + delay_ms;
    delay_ms = delay_ms * 2 > LAST_DELAY_MS ? LAST_DELAY_MS : delay_ms * 2;
  }
}

int proxy_main(int argc, char **argv) {
  if (argc <= PROGRAM_ARGUMENT || argv[3][0] != '/' || argv[4][0] != '/') {
    dprintf(STDERR_FILENO, "usage: shoal-proxy NETNS ROOT CONFIG SOCKETS ID LOG ipv4|dual|none HTTP_PORT HTTPS_PORT PROGRAM [ARGUMENT...]\n");
    return 2;
  }
  const struct sandbox sandbox = {.netns = argv[1], .root = argv[2], .config = argv[3], .sockets = argv[4], .id = atoi(argv[5])};
  snprintf(messages.path, sizeof messages.path, "%s", argv[6]);
  listeners = strcmp(argv[7], "dual") == 0 ? 4 : strcmp(argv[7], "none") == 0 ? 0 : 2;
  for (int i = 0; i < listeners; i++)
    if (listen_on(argv[PORT_ARGUMENT + i % 2], i >= 2) != FIRST_LISTENER + i) proxy_fail("only the standard streams may be open");
  open_requests();
  int output[2];
  const int signals = open_signals();
  if (signals < 0 || pipe2(output, O_CLOEXEC) < 0 || chdir("/") < 0 || dup2(STDIN_FILENO, STDERR_FILENO) < 0) proxy_fail("cannot start");
  supervise(&sandbox, argv + PROGRAM_ARGUMENT, signals, output);
  return 0;
}
