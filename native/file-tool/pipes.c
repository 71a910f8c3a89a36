/* Node gives a child process sockets for its output, and /dev/stdout cannot be opened if it is a socket. */
#include "tool.h"
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>

/* Copies what is available. Returns false at the end of the stream. */
static bool relay(int from, int to) {
  static char data[1 << 16];
  ssize_t length = read(from, data, sizeof data);
  for (ssize_t done = 0; done < length;) {
    ssize_t written = write(to, data + done, (size_t)(length - done));
    if (written <= 0) exit(FAILED);
    done += written;
  }
  return length > 0;
}

/* Returns in a child process whose standard streams are pipes. Its stdin is empty, as in BuildKit. The parent copies stdout and
 * stderr and exits with the child's status. */
void continue_with_pipes(void) {
  int pipes[2][2], input[2], status;
  struct pollfd streams[2];
  pid_t parent = getpid(), child;
  if (pipe2(pipes[0], O_CLOEXEC) != 0 || pipe2(pipes[1], O_CLOEXEC) != 0 || (child = fork()) < 0)
    fail(FAILED, "cannot create the output pipes: %s", strerror(errno));
  if (child == 0) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent || dup2(pipes[0][1], 1) < 0 || dup2(pipes[1][1], 2) < 0) exit(FAILED);
    if (pipe2(input, O_CLOEXEC) != 0 || dup2(input[0], 0) < 0) exit(FAILED);
    return;
  }
  for (int i = 0; i < 2; i++) {
    close(pipes[i][1]);
    streams[i] = (struct pollfd){pipes[i][0], POLLIN, 0};
  }
  while (streams[0].fd >= 0 || streams[1].fd >= 0) {
    if (poll(streams, 2, -1) < 0) fail(FAILED, "cannot wait for output: %s", strerror(errno));
    for (int i = 0; i < 2; i++)
      if (streams[i].revents != 0 && !relay(streams[i].fd, 1 + i)) streams[i].fd = -1;
  }
  if (waitpid(child, &status, 0) < 0) fail(FAILED, "cannot wait for the child process: %s", strerror(errno));
  exit(WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status));
}
