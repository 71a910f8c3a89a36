/* Accesses volumes for shoald, which must not block on a file system that does not respond. */
#include "tool.h"
#include <linux/openat2.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <sys/xattr.h>

#define STAGING ".shoal-restore"

/* Fallback for kernels before 5.6. It rejects every symlink, including those that stay below the directory. */
static int open_without_links(int at, char *path) {
  for (char *name = strtok(path, "/"); name != NULL && at >= 0; name = strtok(NULL, "/")) {
    struct stat s;
    int next = openat(at, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (next >= 0 && (strcmp(name, "..") == 0 || fstat(next, &s) != 0 || S_ISLNK(s.st_mode)))
      fail(REFUSED, "symbolic links in a subpath require Linux 5.6");
    at = next;
  }
  return at;
}

void bind_subpath(const char *root, char *subpath, const char *point) {
  struct open_how how = {.flags = O_PATH | O_CLOEXEC, .resolve = RESOLVE_BENEATH | RESOLVE_NO_MAGICLINKS};
  struct stat s;
  char opened[32];
  int top = open(root, O_PATH | O_DIRECTORY | O_CLOEXEC), file = -1;
  /* EAGAIN means that a rename or a mount anywhere on the host coincided with the lookup of "..". */
  for (int tries = 0; top >= 0 && tries < 1000; tries++) {
    file = new_call(SYS_openat2, top, subpath, &how, sizeof how);
    if (file >= 0 || errno != EAGAIN) break;
  }
  if (file < 0 && errno == ENOSYS) file = open_without_links(top, subpath);
  if (file < 0 && errno == EXDEV) fail(REFUSED, "%s: a symbolic link points outside the base directory", subpath);
  if (file < 0 && errno == ENOENT) fail(REFUSED, "no such file or directory");
  if (file < 0 || fstat(file, &s) != 0) fail(REFUSED, "%s", strerror(errno));
  if ((S_ISDIR(s.st_mode) ? mkdir(point, 0700) : mknod(point, S_IFREG | 0600, 0)) != 0) fail_at(point);
  snprintf(opened, sizeof opened, "/proc/self/fd/%d", file);
  if (mount(opened, point, NULL, MS_BIND | MS_REC, NULL) != 0 || mount(NULL, point, NULL, MS_PRIVATE | MS_REC, NULL) != 0)
    fail_at(point);
}

void read_texts(const char *root, const char *most, int count, char **paths) {
  /* A file is opened for reading only after its type is known. That needs /proc, which is outside the root. */
  int files = open("/proc/self/fd", O_PATH | O_DIRECTORY | O_CLOEXEC);
  bool has_root = chdir(root) == 0;
  if (has_root) enter(".");
  for (int i = 0; i < count; i++) {
    struct stat s;
    int found = has_root ? open_below(AT_FDCWD, paths[i], O_PATH) : -1;
    if (found >= 0 && fstat(found, &s) == 0 && S_ISREG(s.st_mode) && s.st_size <= atoll(most)) {
      char name[16], block[4096];
      snprintf(name, sizeof name, "%d", found);
      int file = openat(files, name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
      for (ssize_t n; s.st_size > 0 && (n = read(file, block, sizeof block)) > 0; s.st_size -= n)
        for (ssize_t at = 0; at < n; at++) put(block[at] == 0 ? "\n" : block + at, 1);
    }
    put("", 1);
  }
}

static int open_directory(int parent, const char *name) {
  return openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
}

/* Reports whether a directory has no entries other than the two given ones. */
static bool has_only(int directory, const char *one, const char *other) {
  struct dirent **names;
  int count = scandirat(directory, ".", &names, NULL, NULL), expected = 0;
  if (count < 0) fail(FAILED, "cannot list the volume: %s", strerror(errno));
  for (int i = 0; i < count; i++) {
    const char *name = names[i]->d_name;
    expected += strcmp(name, ".") == 0 || strcmp(name, "..") == 0 || strcmp(name, one) == 0 || strcmp(name, other) == 0;
  }
  free_list(names, count);
  return expected == count;
}

static void require_empty(int root) {
  if (!has_only(root, STAGING, "lost+found")) fail(NOT_EMPTY, "the volume is not empty: restore into a new volume");
}

static void sync_volume(int root) {
  if (syncfs(root) != 0) fail(FAILED, "cannot write the volume to disk: %s", strerror(errno));
}

/* Copies the extended attributes, which include a default ACL, from the archive's top directory to the volume's root. */
static void copy_root_attributes(int top, int root) {
  static char names[1 << 16], value[1 << 16];
  ssize_t all = flistxattr(top, names, sizeof names);
  remove_acls(root, ".");
  for (char *name = names; all > 0 && name < names + all; name += strlen(name) + 1) {
    if (!is_volume_attribute(name)) continue;
    ssize_t bytes = fgetxattr(top, name, value, sizeof value);
    if (bytes < 0 || fsetxattr(root, name, value, (size_t)bytes, 0) != 0)
      fail(FAILED, "cannot set the attribute %s of the volume: %s", name, strerror(errno));
  }
}

static void commit(int root) {
  struct stat s;
  struct dirent **names;
  int staging = open_directory(root, STAGING);
  if (staging < 0) fail_at(STAGING);
  int top = open_directory(staging, TOP);
  if (top < 0 || !has_only(staging, TOP, TOP)) fail(REFUSED, "invalid volume archive: all files must be under \"" TOP "/\"");
  sync_volume(root);
  require_empty(root);
  if (fstat(top, &s) != 0) fail_at(TOP);
  int count = scandirat(top, ".", &names, NULL, NULL);
  if (count < 0) fail_at(TOP);
  for (int i = 0; i < count; i++) {
    const char *name = names[i]->d_name;
    if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0 || strcmp(name, STAGING) == 0) continue;
    if (renameat(top, name, root, name) != 0) fail(FAILED, "cannot move %s into place: %s", name, strerror(errno));
  }
  free_list(names, count);
  copy_root_attributes(top, root);
  if (fchown(root, s.st_uid, s.st_gid) != 0 || fchmod(root, s.st_mode & 07777) != 0) fail(FAILED, "cannot set the owner and mode of the volume: %s", strerror(errno));
  remove_tree(root, STAGING);
  if (futimens(root, (struct timespec[]){s.st_mtim, s.st_mtim}) != 0) fail(FAILED, "cannot set the times of the volume: %s", strerror(errno));
  sync_volume(root);
}

/* Every step has the whole volume as its root. With the staging directory as the root, a container could move a directory
 * out of it, and ".." would then lead from that directory to the host. */
void restore_step(const char *volume, const char *step) {
  enter(volume);
  int root = open_directory(AT_FDCWD, "/");
  if (root < 0) fail_at(volume);
  if (strcmp(step, "commit") == 0) {
    commit(root);
    return;
  }
  bool is_staging = strcmp(step, "stage") == 0;
  if (is_staging) require_empty(root);
  remove_tree(root, STAGING);
  if (!is_staging) return;
  if (mkdirat(root, STAGING, 0700) != 0) fail_at(STAGING);
  unpack_volume(STAGING);
}
