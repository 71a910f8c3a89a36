/* Implements the COPY instruction of builds. It copies from one root to another, or it writes a fingerprint stream that
 * describes what would be copied, with digests instead of contents. Symlinks are resolved only inside their own root.
 *
 * Each entry on stdin is a letter, a string and a zero byte:
 *   g  An exclusion pattern relative to the source root (.dockerignore).
 *   x  An exclusion pattern relative to the copied directory (--exclude).
 *   s  A source file, or a directory whose contents are copied. With wildcards, it can match any number of paths.
 *   p  Like s, but also copies the parent directories, except those before `/./` (--parents). */
#include "tool.h"
#include <limits.h>
#include <linux/fs.h>
#include <linux/openat2.h>
#include <search.h>
#include <stdint.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <sys/xattr.h>

enum { NONE = -1 };

static int source_root, target_root;
/* With `is_layer`, overlayfs's own extended attributes are copied too. */
static bool is_stream, is_layer, owner_given;
static uid_t owner_uid;
static gid_t owner_gid;
static const char *mode_text;
/* The current file's path in the target (`name`) and in the source (`where`). `copied_from` is the offset in `where` at
 * which the path relative to the copied directory starts. */
static char name[PATH_LIMIT], where[PATH_LIMIT];
static size_t copied_from;
static struct patterns left_out, excluded;
static char buffer[1 << 18];

/* Files that have been copied, for preserving hard links. */
struct copied { dev_t device; ino_t number; char *name; };
static void *copies;

static int by_number(const void *left, const void *right) {
  const struct copied *a = left, *b = right;
  if (a->device != b->device) return a->device < b->device ? -1 : 1;
  return a->number == b->number ? 0 : a->number < b->number ? -1 : 1;
}

static int open_in(int root, const char *path, int flags) {
  struct open_how how = {.flags = (unsigned)flags | O_CLOEXEC, .resolve = RESOLVE_IN_ROOT | RESOLVE_NO_MAGICLINKS};
  return (int)syscall(SYS_openat2, root, *path == 0 ? "." : path, &how, sizeof how);
}

static void own(int folder, const char *file, const struct stat *s, const struct stat *now) {
  uid_t uid = owner_given || s == NULL ? owner_uid : s->st_uid;
  gid_t gid = owner_given || s == NULL ? owner_gid : s->st_gid;
  if (now != NULL && now->st_uid == uid && now->st_gid == gid) return;
  if (fchownat(folder, file, uid, gid, AT_SYMLINK_NOFOLLOW) != 0) fail_at(file);
}

/* Opens a directory in the target root, creating it and its parents if necessary. */
static int make_folder(const char *path) {
  static char whole[PATH_LIMIT];
  int found = open_in(target_root, path, O_RDONLY | O_DIRECTORY);
  if (found >= 0) return found;
  if (errno != ENOENT) fail(REFUSED, "cannot copy to non-directory: %s", path);
  if (path != whole) snprintf(whole, sizeof whole, "%s", path);
  size_t length = strlen(whole);
  while (length > 0 && whole[length - 1] == '/') whole[--length] = 0;
  char *slash = strrchr(whole, '/');
  char last[NAME_MAX + 1];
  if (length == 0 || strlen(slash == NULL ? whole : slash + 1) > NAME_MAX) fail(REFUSED, "%s: file name too long", path);
  strcpy(last, slash == NULL ? whole : slash + 1);
  if (slash == NULL) strcpy(whole, "/");
  else *slash = 0;
  int above = make_folder(whole);
  if (strcmp(last, ".") == 0) return above;
  if (mkdirat(above, last, 0755) == 0) own(above, last, NULL, NULL);
  else if (errno != EEXIST) fail_at(last);
  found = openat(above, last, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  /* The name is a dangling symlink. */
  if (found < 0) fail(REFUSED, "cannot copy to non-directory: %s", last);
  close(above);
  return found;
}

/* Resolves a path in the target root, following even dangling symlinks. A trailing slash is preserved. */
static const char *resolve_target(const char *path) {
  static char done[PATH_LIMIT + 1];
  follow(target_root, path, done);
  if (done[1] != 0 && path[strlen(path) - 1] == '/') strcat(done, "/");
  return done;
}

static mode_t mode_of(const struct stat *s) {
  return mode_text == NULL ? s->st_mode & 07777 : changed_mode(mode_text, s->st_mode);
}

/* Copies extended attributes and returns whether there were any. The caller needs that because ACLs change the file
 * mode. */
static bool copy_attributes(int from, int to) {
  static char names[1 << 16], value[1 << 16];
  ssize_t all = flistxattr(from, names, sizeof names);
  bool has_any = false;
  for (char *each = names; all > 0 && each < names + all; each += strlen(each) + 1) {
    if (!is_layer && !is_portable(each)) continue;
    ssize_t bytes = fgetxattr(from, each, value, sizeof value);
    if (bytes < 0) continue;
    has_any = true;
    if (to == NONE) {
      put(each, strlen(each) + 1);
      put(value, (size_t)bytes);
    } else if (fsetxattr(to, each, value, (size_t)bytes, 0) != 0 && errno != ENOTSUP) fail_at(name);
  }
  return has_any;
}

static void copy_content(int from, int to, off_t size) {
  if (size > (off_t)sizeof buffer) {
    if (ioctl(to, FICLONE, from) == 0) return;
    for (;;) {
      ssize_t n = copy_file_range(from, NULL, to, NULL, 1 << 30, 0);
      if (n == 0) return;
      if (n < 0 && errno != EINTR) break;
    }
    if (errno != EXDEV && errno != EINVAL && errno != EOPNOTSUPP && errno != ENOSYS) fail_at(name);
  }
  for (off_t left = size;;) {
    ssize_t n = read(from, buffer, sizeof buffer);
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) fail_at(name);
    if (n == 0) return;
    for (ssize_t done = 0; done < n;) {
      ssize_t part = write(to, buffer + done, (size_t)(n - done));
      if (part < 0 && errno == EINTR) continue;
      if (part <= 0) fail_at(name);
      done += part;
    }
    if ((left -= n) == 0) return;
  }
}

/* Writes an entry to the fingerprint stream. It omits times, and it omits the owner if the copy overrides it. */
static void describe(const struct stat *s, const char *link, int file) {
  char line[100];
  uid_t uid = owner_given ? 0 : s->st_uid;
  gid_t gid = owner_given ? 0 : s->st_gid;
  put(name, strlen(name) + 1);
  int length = snprintf(line, sizeof line, "%o %u %u %llu %lld", s->st_mode, uid, gid, S_ISDIR(s->st_mode) ? 0 : (unsigned long long)s->st_rdev,
                        S_ISREG(s->st_mode) ? (long long)s->st_size : 0);
  put(line, (size_t)length + 1);
  put(link, strlen(link) + 1);
  if (file < 0) return;
  copy_attributes(file, NONE);
  put("", 1);
  if (!S_ISREG(s->st_mode)) return;
  unsigned char digest[DIGEST_BYTES];
  digest_file(file, s, digest);
  put(digest, sizeof digest);
}

/* Creates a hard link and returns true if the file has already been copied under another name. */
static bool link_again(const struct stat *s, int folder, const char *file) {
  if (s->st_nlink < 2 || S_ISDIR(s->st_mode)) return false;
  struct copied *one = malloc(sizeof *one);
  if (one == NULL) fail(FAILED, "out of memory");
  *one = (struct copied){s->st_dev, s->st_ino, NULL};
  struct copied **found = tsearch(one, &copies, by_number);
  if (found == NULL) fail(FAILED, "out of memory");
  if (*found == one) {
    one->name = strdup(name);
    return false;
  }
  free(one);
  const char *first = (*found)->name, *slash = strrchr(first, '/');
  char *parent = strndup(first, slash == NULL ? 0 : (size_t)(slash - first));
  int other = open_in(target_root, parent, O_PATH | O_DIRECTORY);
  free(parent);
  if (other < 0) return false;
  bool is_done = linkat(other, slash == NULL ? first : slash + 1, folder, file, 0) == 0;
  close(other);
  return is_done;
}

static void append(char *path, const char *part) {
  size_t length = strlen(path);
  if (length + strlen(part) + 2 > PATH_LIMIT) fail(REFUSED, "%.100s...: file name too long", path);
  sprintf(path + length, "%s%s", length > 0 && path[length - 1] != '/' ? "/" : "", part);
}

static bool is_left_out(void) {
  const char *inside = where + copied_from;
  while (*inside == '/') inside++;
  return is_excluded(&left_out, where) || (excluded.count > 0 && is_excluded(&excluded, inside));
}

/* Reports whether an excluded directory contains anything that a `!` pattern includes again. */
static bool has_kept(int from, const char *folder) {
  struct dirent **names;
  if (!left_out.has_exceptions && !excluded.has_exceptions) return false;
  int opened = openat(from, folder, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (opened < 0) return false;
  int count = list_folder(opened, &names);
  size_t length = strlen(where);
  bool found = false;
  for (int i = 0; i < count && !found; i++) {
    append(where, names[i]->d_name);
    found = !is_left_out() || has_kept(opened, names[i]->d_name);
    where[length] = 0;
  }
  free_list(names, count);
  close(opened);
  return found;
}

static bool has_kept_at(const char *path) {
  int folder = open_in(source_root, path, O_PATH | O_DIRECTORY);
  if (folder < 0) return false;
  bool found = has_kept(folder, ".");
  close(folder);
  return found;
}

static void copy_children(int from, int to);

/* Copies `from_name` in the directory `from` to `to_name` in `to`. The global `name` holds its full path in the target
 * root. */
static void copy_one(int from, const char *from_name, int to, const char *to_name, bool follows, bool is_tree) {
  static char link[PATH_MAX + 1];
  struct stat s, there;
  int file = NONE, made = NONE;
  if (follows) {
    file = open_in(from, from_name, O_RDONLY | O_NONBLOCK);
    if (file < 0 || fstat(file, &s) != 0) fail_at(from_name);
  } else if (fstatat(from, from_name, &s, AT_SYMLINK_NOFOLLOW) != 0) fail_at(from_name);
  if (S_ISSOCK(s.st_mode)) return;
  link[0] = 0;
  if (S_ISLNK(s.st_mode)) {
    ssize_t bytes = readlinkat(from, from_name, link, PATH_MAX);
    if (bytes < 0) fail_at(from_name);
    link[bytes] = 0;
  } else if (file == NONE && (S_ISREG(s.st_mode) || S_ISDIR(s.st_mode))) {
    file = openat(from, from_name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    if (file < 0) fail_at(from_name);
  }
  if (is_stream) describe(&s, link, file);
  else {
    bool is_there = fstatat(to, to_name, &there, AT_SYMLINK_NOFOLLOW) == 0;
    if (is_there && !(S_ISDIR(s.st_mode) && S_ISDIR(there.st_mode))) {
      if (S_ISDIR(s.st_mode)) fail(REFUSED, "cannot copy to non-directory: %s", name);
      if (unlinkat(to, to_name, 0) != 0) fail(REFUSED, "cannot overwrite directory %s with a file", name);
      is_there = false;
    }
    if (link_again(&s, to, to_name)) {
      if (file >= 0) close(file);
      return;
    }
    if (S_ISDIR(s.st_mode)) {
      if (!is_there && mkdirat(to, to_name, 0700) != 0) fail_at(name);
      made = openat(to, to_name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
      if (made < 0) fail_at(name);
    } else if (S_ISREG(s.st_mode)) {
      made = openat(to, to_name, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, mode_of(&s) & 0777);
      if (made < 0) fail_at(name);
      copy_content(file, made, s.st_size);
    } else if (S_ISLNK(s.st_mode)) {
      if (symlinkat(link, to, to_name) != 0) fail_at(name);
    } else if (mknodat(to, to_name, s.st_mode, s.st_rdev) != 0) fail_at(name);
  }
  /* Copy the children before the directory gets its ACLs, which new files would inherit. */
  if (is_tree && S_ISDIR(s.st_mode)) copy_children(file, made);
  if (!is_stream) {
    /* The owner and mode are usually correct already, and checking is cheaper than setting them. */
    if (made >= 0 && fstat(made, &there) != 0) fail_at(name);
    own(to, to_name, &s, made >= 0 ? &there : NULL);
    if (made >= 0) {
      bool has_more = copy_attributes(file, made);
      mode_t mode = mode_of(&s);
      if ((has_more || (mode & 07000) != 0 || (there.st_mode & 07777) != mode) && fchmod(made, mode) != 0) fail_at(name);
    }
    struct timespec times[2] = {s.st_atim, s.st_mtim};
    if ((made >= 0 ? futimens(made, times) : utimensat(to, to_name, times, AT_SYMLINK_NOFOLLOW)) != 0) fail_at(name);
  }
  if (file >= 0) close(file);
  if (made >= 0) close(made);
}

static void copy_children(int from, int to) {
  struct dirent **names;
  size_t length = strlen(name), depth = strlen(where);
  int count = list_folder(from, &names);
  for (int i = 0; i < count; i++) {
    const char *next = names[i]->d_name;
    append(name, next);
    append(where, next);
    if (!is_left_out() || (names[i]->d_type == DT_DIR && has_kept(from, next))) copy_one(from, next, to, next, false, true);
    name[length] = 0;
    where[depth] = 0;
  }
  free_list(names, count);
}

static bool is_folder(int root, const char *path) {
  int folder = open_in(root, path, O_PATH | O_DIRECTORY);
  if (folder >= 0) close(folder);
  return folder >= 0;
}

/* Opens the parent directory of the current target file, creating it if necessary. */
static int enter_target(const char **last) {
  static char parent[PATH_LIMIT];
  char *slash = strrchr(name, '/');
  *last = slash == NULL ? name : slash + 1;
  if (is_stream) return NONE;
  snprintf(parent, sizeof parent, "%.*s", (int)(*last - name), name);
  return make_folder(parent);
}

/* Copies one source that was named or matched by a wildcard. `path` has no leading or trailing slash. */
static void copy_named(const char *path, const char *target) {
  const char *last = strrchr(path, '/');
  int to;
  snprintf(name, sizeof name, "%s", is_stream ? "" : target);
  strcpy(where, path);
  copied_from = strlen(path);
  last = last == NULL ? path : last + 1;
  if (is_folder(source_root, path)) {
    int from = open_in(source_root, path, O_RDONLY | O_DIRECTORY);
    if (from < 0) fail_at(path);
    to = is_stream ? NONE : make_folder(name);
    copy_children(from, to);
    close(from);
  } else {
    /* For a single file, --exclude patterns match its base name. */
    copied_from = (size_t)(last - path);
    if (is_left_out()) return;
    if (is_stream || target[strlen(target) - 1] == '/' || is_folder(target_root, target)) append(name, last);
    to = enter_target(&last);
    copy_one(source_root, path, to, last, true, false);
  }
  if (to >= 0) close(to);
}

/* Copies a source together with its parent directories, starting at the offset `base` in `path`. */
static void copy_with_parents(const char *path, size_t base, const char *target) {
  static char made[PATH_LIMIT];
  const char *last;
  copied_from = base;
  if (is_left_out() && !has_kept_at(path)) return;
  if (path[base] == 0) {
    copy_named(path, target);
    return;
  }
  for (const char *end = path + base; *end != 0;) {
    end = strchrnul(end + (*end == '/'), '/');
    snprintf(where, sizeof where, "%.*s", (int)(end - path), path);
    snprintf(name, sizeof name, "%s", is_stream ? "" : target);
    append(name, where + base + (where[base] == '/'));
    if (*end != 0 && strcmp(made, name) == 0) continue;
    int to = enter_target(&last);
    copy_one(source_root, where, to, last, *end != 0, *end == 0);
    if (*end != 0) strcpy(made, name);
    if (to >= 0) close(to);
  }
}

static size_t found;

static void copy_found(const char *path, size_t base, const char *target) {
  snprintf(where, sizeof where, "%s", path);
  copied_from = strlen(path);
  if (*path != 0 && is_excluded(&left_out, path) && !has_kept_at(path)) return;
  found++;
  if (base == SIZE_MAX) copy_named(path, target);
  else copy_with_parents(path, base, target);
}

/* Expands `**` for --parents in one walk of `path` that follows no symlinks. `pattern` matches the path after its first
 * `from` bytes. */
static void find_below(char *path, size_t from, const char *pattern, size_t base, const char *target) {
  struct dirent **names;
  size_t length = strlen(path);
  int folder = open_in(source_root, path, O_RDONLY | O_DIRECTORY | (length > from ? O_NOFOLLOW : 0));
  if (folder < 0) return;
  int count = list_folder(folder, &names);
  close(folder);
  for (int i = 0; i < count; i++) {
    append(path, names[i]->d_name);
    if (matches(pattern, path + from + (from > 0))) copy_found(path, base, target);
    else if (names[i]->d_type != DT_REG) find_below(path, from, pattern, base, target);
    path[length] = 0;
  }
  free_list(names, count);
}

/* Expands a pattern one component at a time. `path` is the part matched so far, and `rest` is the remaining pattern. */
static void find(char *path, const char *rest, size_t base, const char *target) {
  char part[NAME_MAX + 1];
  while (*rest == '/' || (rest[0] == '.' && (rest[1] == '/' || rest[1] == 0))) rest++;
  if (*rest == 0) {
    copy_found(path, base, target);
    return;
  }
  size_t bytes = strcspn(rest, "/"), length = strlen(path);
  if (bytes > NAME_MAX) fail(REFUSED, "%.100s...: file name too long", rest);
  snprintf(part, sizeof part, "%.*s", (int)bytes, rest);
  if (base != SIZE_MAX && strstr(part, "**") != NULL) {
    find_below(path, length, rest, base, target);
    return;
  }
  if (strpbrk(part, "*?[\\") == NULL) {
    append(path, part);
    int file = open_in(source_root, path, O_PATH);
    if (file >= 0) find(path, rest + bytes, base, target);
    if (file >= 0) close(file);
    path[length] = 0;
    return;
  }
  struct dirent **names;
  int folder = open_in(source_root, path, O_RDONLY | O_DIRECTORY);
  if (folder < 0) return;
  int count = list_folder(folder, &names);
  close(folder);
  for (int i = 0; i < count; i++) {
    if (!matches(part, names[i]->d_name)) continue;
    append(path, names[i]->d_name);
    find(path, rest + bytes, base, target);
    path[length] = 0;
  }
  free_list(names, count);
}

static void copy_source(const char *pattern, bool keeps_parents, const char *target) {
  static char path[PATH_LIMIT];
  size_t base = SIZE_MAX, before = found;
  const char *pivot = keeps_parents ? strstr(pattern, "/./") : NULL;
  path[0] = 0;
  if (keeps_parents) base = 0;
  if (pivot != NULL) {
    snprintf(path, sizeof path, "%.*s", (int)(pivot - pattern), pattern + strspn(pattern, "/"));
    base = strlen(path);
    pattern = pivot + 3;
  }
  find(path, pattern, base, target);
  if (found == before && strpbrk(pattern, "*?[") == NULL) fail(NOT_FOUND, "\"%s%s\": not found", *pattern == '/' ? "" : "/", pattern);
}

static int open_root(const char *path) {
  int root = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (root < 0) fail_at(path);
  return root;
}

static void read_owner(const char *owner) {
  owner_given = sscanf(owner, "%u:%u", &owner_uid, &owner_gid) == 2;
}

void copy_files(const char *from, const char *to, const char *target, const char *owner, const char *mode) {
  is_stream = *to == 0;
  source_root = open_root(from);
  target_root = is_stream ? NONE : open_root(to);
  mode_text = *mode == 0 ? NULL : mode;
  read_owner(owner);
  if (!is_stream) target = resolve_target(target);
  if (!is_stream && target[strlen(target) - 1] == '/') close(make_folder(target));
  char *line = NULL;
  size_t room = 0;
  while (getdelim(&line, &room, 0, stdin) > 1) {
    if (*line == 'g') add_pattern(&left_out, line + 1);
    else if (*line == 'x') add_pattern(&excluded, line + 1);
    else copy_source(line + 1, *line == 'p', target);
  }
}

void make_folders(const char *root, const char *path, const char *owner) {
  target_root = open_root(root);
  read_owner(owner);
  close(make_folder(resolve_target(path)));
}

/* Copies a whole layer. Hard links would be faster, but they change the link count, and cron and gzip reject files with
 * several links. */
void clone_layer(const char *from, const char *to) {
  is_layer = true;
  target_root = open_root(to);
  copy_one(open_root(from), ".", target_root, ".", false, true);
}
