/* Creates the mounts of a stopped container safely. A running container that shares a volume with it can insert
 * symlinks at any time. */
#include "tool.h"
#include <sys/mount.h>
#include <sys/syscall.h>

/* Kernel constants and structures that the headers of older distributions lack. */
enum { OPEN_TREE = 428, MOVE_MOUNT = 429, MOUNT_SETATTR = 442 };
enum { TREE_CLONE = 1, TREE_RECURSIVE = 0x8000, FROM_EMPTY = 4, TO_EMPTY = 0x40 };
struct attributes { unsigned long long set, clear, propagation, user_namespace; };

/* Opens the mount point, creating it if necessary. Symlinks resolve against the root that this program has entered. */
static int open_place(const char *path, bool is_folder) {
  static char name[PATH_LIMIT];
  int at = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC);
  while (at >= 0 && *(path += strspn(path, "/")) != 0) {
    size_t length = strcspn(path, "/");
    if (length >= sizeof name) fail(REFUSED, "%.100s...: file name too long", path);
    memcpy(name, path, length);
    name[length] = 0;
    path += length;
    bool is_last = path[strspn(path, "/")] == 0;
    int next = open_below(at, name, O_PATH);
    if (next < 0 && errno == ENOENT) {
      /* None of these calls follows a symlink with this name. */
      struct stat s;
      int made = is_folder || !is_last ? mkdirat(at, name, 0755) : openat(at, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
      if (made > 0) close(made);
      if (made >= 0 || errno == EEXIST) next = openat(at, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
      if (next >= 0 && fstat(next, &s) == 0 && S_ISLNK(s.st_mode)) fail(REFUSED, "invalid mount target: path component %s is a symbolic link", name);
    }
    close(at);
    at = next;
  }
  return at;
}

/* Fallback for kernels before 5.12. `files` is an open /proc/self/fd, which gives descriptors a path even inside the
 * chroot. */
static void mount_by_path(int files, int source, int place, const char *path, bool is_read_only) {
  char from[16], to[16];
  struct stat wanted, found;
  snprintf(from, sizeof from, "%d", source);
  snprintf(to, sizeof to, "%d", place);
  if (fchdir(files) != 0 || mount(from, to, NULL, MS_BIND | MS_REC, NULL) != 0) fail_at(path);
  /* The new mount can be opened only by its path, so check that the path still leads to it. */
  int mounted = open_below(AT_FDCWD, path, O_PATH);
  if (mounted < 0 || fstat(source, &wanted) != 0 || fstat(mounted, &found) != 0) fail_at(path);
  if (wanted.st_dev != found.st_dev || wanted.st_ino != found.st_ino) fail(REFUSED, "mount target %s changed during the mount", path);
  snprintf(to, sizeof to, "%d", mounted);
  if (mount(NULL, to, NULL, MS_PRIVATE | MS_REC, NULL) != 0) fail_at(path);
  if (is_read_only && mount(NULL, to, NULL, MS_REMOUNT | MS_BIND | MS_RDONLY, NULL) != 0) fail_at(path);
}

void mount_at(const char *root, const char *source, const char *path, bool is_read_only) {
  struct attributes private = {.propagation = MS_PRIVATE}, read_only = {.set = MS_RDONLY};
  struct stat s;
  int files = open("/proc/self/fd", O_PATH | O_DIRECTORY | O_CLOEXEC);
  int from = open(source, O_PATH | O_CLOEXEC);
  if (files < 0 || from < 0 || fstat(from, &s) != 0) fail_at(source);
  enter(root);
  int place = open_place(path, S_ISDIR(s.st_mode));
  if (place < 0) fail_at(path);
  int tree = new_call(OPEN_TREE, from, "", AT_EMPTY_PATH | TREE_CLONE | TREE_RECURSIVE | O_CLOEXEC);
  bool is_known = tree >= 0 && new_call(MOUNT_SETATTR, tree, "", AT_EMPTY_PATH | TREE_RECURSIVE, &private, sizeof private) == 0;
  if (!is_known && errno == ENOSYS) {
    mount_by_path(files, from, place, path, is_read_only);
    return;
  }
  if (!is_known) fail_at(source);
  if (is_read_only && new_call(MOUNT_SETATTR, tree, "", AT_EMPTY_PATH, &read_only, sizeof read_only) != 0) fail_at(source);
  if (new_call(MOVE_MOUNT, tree, "", place, "", FROM_EMPTY | TO_EMPTY) != 0) fail_at(path);
}
