/* Wraps containerd's shim. A link with the shim's name precedes the real shim in the PATH.
 *
 * containerd runs the shim binary twice per task. `start` returns the shim's address, even if that shim is already
 * running. `delete` runs after the task exits, to clean up in case the shim died. When there is nothing to do, this
 * wrapper answers directly at a tenth of the CPU cost. It passes all other calls, and every call for a shim whose version
 * is not tested, to the next binary of that name in the PATH. */
#define _GNU_SOURCE
#include "wrappers.h"
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#define SHIM "containerd-shim-runc-v2"

/* Reports whether the bundle's rootfs is unmounted and the OCI runtime has no state for the task. options.json names
 * the runtime's state directory. */
static int is_clean(char **argv) {
  const char *bundle = option(argv, "-bundle"), *id = option(argv, "-id"), *space = option(argv, "-namespace");
  char path[2 * PATH_MAX], text[4096], root[PATH_MAX], *at;
  struct stat folder, files;
  size_t length;
  FILE *file;
  if (bundle == NULL || id == NULL || space == NULL) return 0;
  snprintf(path, sizeof path, "%s/rootfs", bundle);
  if (stat(bundle, &folder) != 0 || stat(path, &files) != 0 || folder.st_dev != files.st_dev) return 0;
  snprintf(path, sizeof path, "%s/options.json", bundle);
  if ((file = fopen(path, "re")) == NULL) return 0;
  length = fread(text, 1, sizeof text - 1, file);
  fclose(file);
  text[length] = 0;
  if ((at = strstr(text, "\"root\":\"")) == NULL || sscanf(at + 8, "%4000[^\"\\]\"", root) != 1) return 0;
  if (stat(root, &files) != 0) return 0;
  snprintf(path, sizeof path, "%s/%s/%s", root, space, id);
  return access(path, F_OK) != 0;
}

static void write_text(const char *path, const char *text) {
  int file = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  if (file >= 0 && write(file, text, strlen(text)) < 0) unlink(path);
  if (file >= 0) close(file);
}

/* Reports whether a shim accepts connections at the unix:///PATH address in `text`. */
static int answers(const char *text) {
  struct sockaddr_un name = {.sun_family = AF_UNIX};
  const char *at = strstr(text, "unix://");
  int end = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0), is_there;
  if (at == NULL || sscanf(at + 7, "%107[^\"\n]", name.sun_path) != 1) return 0;
  is_there = connect(end, (struct sockaddr *)&name, sizeof name) == 0;
  close(end);
  return is_there;
}

/* Tasks in a group share a shim. The output of the shim's `start` command is cached in a file and stays valid for later
 * tasks while that shim runs. Groups are hashed to SLOTS files, so that the files do not accumulate. group_file() finds
 * the group and cache file of the task in the current directory. It returns 0 if the task has no group. */
enum { SLOTS = 256 };
static int group_file(char *path, size_t size, char *group, size_t group_size) {
  static char spec[1 << 19];
  const char *key = "\"io.containerd.runc.v2.group\":\"", *at;
  unsigned hash = 5381;
  size_t length;
  if (read_text("config.json", spec, sizeof spec) <= 0 || (at = strstr(spec, key)) == NULL) return 0;
  at += strlen(key);
  length = strcspn(at, "\"\\\n");
  if (at[length] != '"' || length == 0 || length >= group_size) return 0;
  memcpy(group, at, length);
  group[length] = 0;
  for (at = group; *at != 0; at++) hash = hash * 33 + (unsigned char)*at;
  if (mkdir("../../../shims", 0700) != 0 && errno != EEXIST) return 0;
  snprintf(path, size, "../../../shims/%u", hash % SLOTS);
  return 1;
}

/* Waits until no other process starts the group's shim, so that concurrent tasks run the real binary only once. The lock
 * is released on exit. It is only an optimization, so the wait is bounded and errors are ignored. */
static void lock_group(const char *path) {
  enum { PAUSE_US = 2000, MAX_PAUSES = 500 };
  char name[PATH_MAX];
  int file;
  snprintf(name, sizeof name, "%s.lock", path);
  if ((file = open(name, O_RDONLY | O_CREAT | O_CLOEXEC, 0600)) < 0) return;
  for (int pauses = 0; pauses < MAX_PAUSES && flock(file, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK; pauses++) usleep(PAUSE_US);
}

/* Prints the cached response and returns 1 if the group's shim is running. The cache file contains a line with the
 * group, a line with the task's `address` file, and the response. */
static int name_shim(const char *path, const char *group) {
  char text[4096], *address, *answer;
  if (read_text(path, text, sizeof text) <= 0 || (address = strchr(text, '\n')) == NULL) return 0;
  *address++ = 0;
  if (strcmp(text, group) != 0 || (answer = strchr(address, '\n')) == NULL) return 0;
  *answer++ = 0;
  if (!answers(answer)) return 0;
  if (*address != 0) write_text("address", address);
  return write(1, answer, strlen(answer)) == (ssize_t)strlen(answer);
}

/* Runs the real shim as a child process and caches its response. */
static int start_shim(const char *program, char **argv, const char *path, const char *group) {
  char answer[2048], address[512], text[4096], fresh[PATH_MAX];
  int ends[2], status = 0;
  size_t length = 0;
  ssize_t n;
  pid_t child;
  if (pipe(ends) != 0 || (child = fork()) < 0) return 127;
  if (child == 0) {
    dup2(ends[1], 1);
    close(ends[0]);
    close(ends[1]);
    execv(program, argv);
    _exit(127);
  }
  close(ends[1]);
  while (length < sizeof answer - 1 && (n = read(ends[0], answer + length, sizeof answer - 1 - length)) > 0) length += (size_t)n;
  answer[length] = 0;
  waitpid(child, &status, 0);
  if (write(1, answer, length) != (ssize_t)length || !WIFEXITED(status)) return 127;
  if (WEXITSTATUS(status) != 0) return WEXITSTATUS(status);
  read_text("address", address, sizeof address);
  snprintf(text, sizeof text, "%s\n%s\n%s", group, address, answer);
  snprintf(fresh, sizeof fresh, "%s.%d", path, (int)getpid());
  write_text(fresh, text);
  rename(fresh, path);
  return 0;
}

/* Finds the first shim in the PATH that is not this binary. Returns 0 if there is none. */
static int find_shim(char path[static PATH_MAX], struct stat *found) {
  struct stat self;
  if (stat("/proc/self/exe", &self) != 0) return 0;
  for (const char *directory = getenv("PATH"), *end; directory != NULL; directory = *end == 0 ? NULL : end + 1) {
    end = strchrnul(directory, ':');
    snprintf(path, PATH_MAX, "%.*s/" SHIM, (int)(end - directory), directory);
    if (access(path, X_OK) == 0 && stat(path, found) == 0 && (found->st_ino != self.st_ino || found->st_dev != self.st_dev)) return 1;
  }
  return 0;
}

int shim_main(int argc, char **argv) {
  char path[PATH_MAX], file[64], group[512];
  const char *wrapper = argv[0], *action = argv[argc - 1];
  struct stat shim;
  if (!find_shim(path, &shim)) return fputs(SHIM ": not found in $PATH\n", stderr), 127;
  argv[0] = path;
  if (is_tested(wrapper, &shim)) {
    if (strcmp(action, "delete") == 0 && is_clean(argv)) return 0;
    if (strcmp(action, "start") == 0 && group_file(file, sizeof file, group, sizeof group)) {
      lock_group(file);
      return name_shim(file, group) ? 0 : start_shim(path, argv, file, group);
    }
  }
  execv(path, argv);
  return perror(path), 127;
}
