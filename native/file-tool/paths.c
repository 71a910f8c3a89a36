/* Opens paths and lists directories without leaving the root. */
#include "tool.h"
#include <limits.h>
#include <linux/openat2.h>
#include <sys/syscall.h>
#include <sys/vfs.h>

/* Fallback for kernels before 5.6. It resolves symlinks by their text, so that the magic links in /proc cannot escape
 * the root. */
static int open_by_steps(int folder, const char *path, int flags, int *links) {
  int at = openat(folder, *path == '/' ? "/" : ".", O_PATH | O_DIRECTORY | O_CLOEXEC);
  for (path += strspn(path, "/"); at >= 0 && *path != 0;) {
    char name[NAME_MAX + 1], text[PATH_MAX];
    size_t length = strcspn(path, "/");
    if (length > NAME_MAX) length = 0; /* Treat an overlong name as a missing file. */
    memcpy(name, path, length);
    name[length] = 0;
    path += strcspn(path, "/");
    bool is_last = *path == 0;
    path += strspn(path, "/");
    ssize_t bytes = is_last && (flags & O_NOFOLLOW) ? -1 : readlinkat(at, name, text, sizeof text - 1);
    int next;
    if (bytes >= 0) {
      text[bytes] = 0;
      errno = ELOOP;
      next = ++*links > 40 ? -1 : open_by_steps(at, text, is_last ? flags : O_PATH | O_DIRECTORY, links);
    } else next = openat(at, name, O_NOFOLLOW | O_CLOEXEC | (is_last ? flags : O_PATH | O_DIRECTORY));
    int problem = errno;
    close(at);
    errno = problem;
    if (is_last) return next;
    at = next;
  }
  if (at < 0 || (flags & O_PATH)) return at;
  int opened = openat(at, ".", flags | O_CLOEXEC);
  close(at);
  return opened;
}

static int open_short(int folder, const char *path, int flags) {
  struct open_how how = {.flags = (unsigned)flags | O_CLOEXEC, .resolve = RESOLVE_NO_MAGICLINKS};
  int links = 0, opened = new_call(SYS_openat2, folder, path, &how, sizeof how);
  return opened < 0 && errno == ENOSYS ? open_by_steps(folder, path, flags, &links) : opened;
}

int open_below(int folder, const char *path, int flags) {
  char start[PATH_MAX];
  int at = folder;
  for (size_t left = strlen(path);;) {
    /* The kernel accepts less than PATH_MAX bytes, so a longer path is resolved in parts. */
    const char *slash = left < PATH_MAX ? NULL : memrchr(path, '/', PATH_MAX - 1);
    size_t length = slash == NULL ? 0 : (size_t)(slash - path) + 1;
    memcpy(start, path, length);
    start[length] = 0;
    int next = slash == NULL ? open_short(at, *path == 0 && at != folder ? "." : path, flags) : open_short(at, start, O_PATH | O_DIRECTORY);
    int problem = errno;
    if (at != folder) close(at);
    errno = problem;
    if (slash == NULL || next < 0) return next;
    at = next;
    length += strspn(path + length, "/");
    path += length;
    left -= length;
  }
}

int open_parent(const char *path, const char **last) {
  static char parent[PATH_LIMIT];
  const char *slash = strrchr(path, '/');
  const char *name = slash == NULL ? path : slash + 1;
  bool is_whole = *name == 0 || strcmp(name, ".") == 0 || strcmp(name, "..") == 0;
  size_t length = is_whole ? strlen(path) : (size_t)(name - path);
  if (length + 2 > sizeof parent) fail(REFUSED, "%.100s...: file name too long", path);
  parent[0] = '/';
  memcpy(parent + 1, path, length);
  parent[length + 1] = 0;
  *last = is_whole ? "." : name;
  return open_below(AT_FDCWD, parent, O_PATH | O_DIRECTORY);
}

static int is_name(const struct dirent *entry) {
  return strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0;
}

int list_folder(int folder, struct dirent ***names) {
  int count = scandirat(folder, ".", names, is_name, alphasort);
  if (count < 0 && errno != ENOENT && errno != EBADF) fail(FAILED, "cannot list a directory: %s", strerror(errno));
  if (count < 0) *names = NULL;
  return count < 0 ? 0 : count;
}

void free_list(struct dirent **names, int count) {
  for (int i = 0; i < count; i++) free(names[i]);
  free(names);
}

bool is_kernels(int folder) {
  /* proc, sysfs, cgroup 1 and 2, devpts, mqueue, securityfs, debugfs, tracefs, bpf, efivarfs, configfs */
  static const unsigned kinds[] = {0x9fa0, 0x62656572, 0x27e0eb, 0x63677270, 0x1cd1, 0x19800202,
                                   0x73636673, 0x64626720, 0x74726163, 0xcafe4a11, 0xde5e81e4, 0x62656570};
  struct statfs s;
  if (fstatfs(folder, &s) != 0) return false;
  for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) if ((unsigned)s.f_type == kinds[i]) return true;
  return false;
}

void enter(const char *root) {
  if (chdir(root) != 0 || chroot(".") != 0) fail(FAILED, "%s: %s", root, strerror(errno));
}
