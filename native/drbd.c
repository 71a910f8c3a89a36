/*
 * Usage: HANDLER fence-peer RESOURCE
 *        shoal-drbd users|kill MAJOR:MINOR MOUNTPOINT SHOALD_PID
 *
 * The kernel runs the first form through a symbolic link. It asks shoald on the socket HANDLER.sock for the exit code,
 * and keeps trying while shoald is down, because the kernel does not call the handler again.
 *
 * The second form prints or kills the processes that use a volume and have not been sent SIGKILL. It reads only /proc,
 * so it does not block while the volume's I/O is frozen.
 */
#define _GNU_SOURCE
#include "programs.h"
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define RETRY_US 200000

static int fence_peer(const char *handler, const char *resource) {
  struct sockaddr_un address = {.sun_family = AF_UNIX};
  int length = snprintf(address.sun_path, sizeof address.sun_path, "%s.sock", handler);
  if (length >= (int)sizeof address.sun_path || strncmp(resource, "shoal-", 6) != 0) return 1;
  signal(SIGPIPE, SIG_IGN);
  /* Fails without CAP_SYS_RESOURCE. The handler then only lacks protection from the OOM killer. */
  FILE *score = fopen("/proc/self/oom_score_adj", "w");
  if (score) fputs("-1000", score), fclose(score);
  for (;; usleep(RETRY_US)) {
    int fd = socket(AF_UNIX, SOCK_STREAM, 0);
    if (fd < 0) continue;
    char code = 0;
    bool answered = connect(fd, (struct sockaddr *)&address, sizeof address) == 0 &&
                    dprintf(fd, "%s\n", resource) > 0 && read(fd, &code, 1) == 1;
    close(fd);
    if (answered && (code == '1' || code == '4' || code == '7')) return code - '0';
  }
}

/* The device as MAJOR:MINOR. */
static const char *device;
/* The end of the mount point's path, which also matches in containers that mount a parent directory. */
static const char *suffix;

static void fail(const char *what) {
  perror(what);
  exit(1);
}

/* Returns NULL if the process has exited. Any other error is fatal, because a missed process could lose writes. */
static FILE *open_proc(const char *task, const char *name) {
  char path[PATH_MAX];
  snprintf(path, sizeof path, "%s/%s", task, name);
  FILE *file = fopen(path, "r");
  if (!file && errno != ENOENT && errno != ESRCH && errno != EINVAL) fail(path);
  return file;
}

static bool is_killed(const char *task) {
  FILE *file = open_proc(task, "status");
  if (!file) return true;
  char line[256];
  unsigned long long pending = 0;
  while (fgets(line, sizeof line, file) && sscanf(line, "ShdPnd: %llx", &pending) != 1) continue;
  fclose(file);
  return pending >> (SIGKILL - 1) & 1;
}

/* Parses a line of mountinfo. Reports whether it mounts the device, and returns the mount point. */
static bool mounts_device(const char *line, char point[static PATH_MAX]) {
  char number[64];
  return sscanf(line, "%*d %*d %63s %*s %4095s", number, point) == 2 && strcmp(number, device) == 0;
}

static bool ends_with(const char *text, const char *end) {
  return strlen(text) >= strlen(end) && strcmp(text + strlen(text) - strlen(end), end) == 0;
}

/* Reports whether a mount has only propagated from the host, as it does to system services and monitoring agents. */
static bool is_propagated(const char *point) {
  if (ends_with(point, suffix)) return true;
  FILE *file = fopen("/proc/self/mountinfo", "r");
  if (!file) fail("/proc/self/mountinfo");
  char *line = NULL, own[PATH_MAX];
  size_t size = 0;
  bool found = false;
  while (!found && getline(&line, &size, file) > 0) found = mounts_device(line, own) && ends_with(point, own);
  free(line);
  fclose(file);
  return found;
}

/* Reports whether the volume was mounted into the task's container. */
static bool has_mount(FILE *mountinfo) {
  char *line = NULL, point[PATH_MAX];
  size_t size = 0;
  bool found = false;
  while (!found && getline(&line, &size, mountinfo) > 0) found = mounts_device(line, point) && !is_propagated(point);
  free(line);
  return found;
}

static bool links_into_volume(int directory, const char *name) {
  char target[PATH_MAX];
  ssize_t length = readlinkat(directory, name, target, sizeof target - 1);
  if (length < 0) return false;
  target[length] = 0;
  const char *found = strstr(target, suffix);
  return found && (found[strlen(suffix)] == '/' || found[strlen(suffix)] == 0);
}

static bool has_open_file(const char *task) {
  char path[PATH_MAX];
  snprintf(path, sizeof path, "%s/fd", task);
  DIR *files = opendir(path);
  if (!files) return false;
  bool found = links_into_volume(dirfd(files), "../cwd");
  for (struct dirent *entry; !found && (entry = readdir(files));) found = links_into_volume(dirfd(files), entry->d_name);
  closedir(files);
  return found;
}

/* Examines the first live thread, because the main thread can exit before the others. */
static bool uses_volume(int pid) {
  char task[64];
  snprintf(task, sizeof task, "/proc/%d/task", pid);
  DIR *threads = opendir(task);
  if (!threads) return false;
  FILE *mountinfo = NULL;
  for (struct dirent *entry; !mountinfo && (entry = readdir(threads));) {
    snprintf(task, sizeof task, "/proc/%d/task/%d", pid, atoi(entry->d_name));
    mountinfo = open_proc(task, "mountinfo");
  }
  closedir(threads);
  if (!mountinfo) return false;
  bool is_mounted = has_mount(mountinfo);
  fclose(mountinfo);
  return (is_mounted || has_open_file(task)) && !is_killed(task);
}

static int find_users(bool kills, const char *number, const char *mountpoint, int shoald) {
  device = number;
  /* The last two components are the volume's ID and "fs". */
  const char *last = strrchr(mountpoint, '/');
  suffix = last ? memrchr(mountpoint, '/', last - mountpoint) : NULL;
  if (!suffix) return fputs("invalid mount point\n", stderr), 2;
  DIR *processes = opendir("/proc");
  if (!processes) fail("/proc");
  for (struct dirent *entry; (entry = readdir(processes));) {
    int pid = atoi(entry->d_name);
    if (pid <= 1 || pid == shoald || pid == getpid() || !uses_volume(pid)) continue;
    printf("%d\n", pid);
    if (!kills) break;
    if (kill(pid, SIGKILL) != 0 && errno != ESRCH) fail("kill");
  }
  closedir(processes);
  return 0;
}

int drbd_main(int argc, char **argv) {
  /* The kernel also reports other events, and aborts a resync unless the handler exits with 0. */
  if (argc == 3) return strcmp(argv[1], "fence-peer") == 0 ? fence_peer(argv[0], argv[2]) : 0;
  if (argc == 5 && (strcmp(argv[1], "users") == 0 || strcmp(argv[1], "kill") == 0)) {
    return find_users(argv[1][0] == 'k', argv[2], argv[3], atoi(argv[4]));
  }
  fputs("usage: shoal-drbd users|kill MAJOR:MINOR MOUNTPOINT SHOALD_PID\n", stderr);
  return 2;
}
