/* Lists a container's changes to its image by reading the overlayfs layers. */
#include "tool.h"
#include <fnmatch.h>
#include <strings.h>
#include <sys/xattr.h>

enum { MOST_DEPTH = 2048 };

static char path[PATH_LIMIT];
/* The parent directories of the current entry. Each has the length of its path and whether it has been listed. */
static struct level { size_t length; bool is_listed; } levels[MOST_DEPTH];
static size_t depth;
/* Set only by `list_written`. `entries_left` becomes negative when the search stops early. */
static const char *skipped_directories;
static long entries_left;
/* The root directories of the image's layers. */
static const int *image_roots;
static int image_layers;

/* Reports whether the runtime creates the current path in every container. Such paths are not user changes. */
static bool is_own(void) {
  static const char *const made[] = {"/.dockerenv", "/dev", "/dev/console", "/dev/mqueue", "/dev/pts", "/dev/shm", "/etc",
    "/etc/hostname", "/etc/hosts", "/etc/mtab", "/etc/resolv.conf", "/proc", "/sys"};
  for (size_t i = 0; i < sizeof made / sizeof *made; i++) if (strcmp(path, made[i]) == 0) return true;
  return false;
}

static void line(char kind, size_t length) {
  put(&kind, 1);
  put(path, length);
  put("", 1);
}

/* Lists the current entry, preceded by any parent directories that have not been listed yet. */
static void list(char kind) {
  if (skipped_directories != NULL) return;
  for (size_t i = 0; i < depth; i++) {
    if (!levels[i].is_listed && levels[i].length > 0) line('C', levels[i].length);
    levels[i].is_listed = true;
  }
  line(kind, strlen(path));
}

static bool is_whiteout(const struct stat *s) {
  return S_ISCHR(s->st_mode) && s->st_rdev == 0;
}

int find_lower(const int *lower, int count, const char *name, struct stat *s) {
  for (int i = 0; i < count; i++) {
    if (lower[i] < 0 || fstatat(lower[i], name, s, AT_SYMLINK_NOFOLLOW) != 0) continue;
    return is_whiteout(s) ? -1 : i;
  }
  return -1;
}

static bool is_opaque(int folder) {
  char value[4];
  return fgetxattr(folder, "trusted.overlay.opaque", value, sizeof value) == 1 && value[0] == 'y';
}

int open_lower(const int *lower, int layers, const char *name, int **result) {
  int *below = malloc(sizeof *below * (size_t)(layers + 1)), count = 0;
  if (below == NULL) fail(FAILED, "out of memory");
  for (int i = 0; i < layers; i++) {
    struct stat each;
    if (lower[i] < 0 || fstatat(lower[i], name, &each, AT_SYMLINK_NOFOLLOW) != 0) continue;
    if (!S_ISDIR(each.st_mode)) break; /* A non-directory hides all lower layers. */
    below[count] = openat(lower[i], name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (below[count] >= 0 && is_opaque(below[count++])) break;
  }
  *result = below;
  return count;
}

static bool same_capability(int upper, int lower, const char *name) {
  char values[2][256];
  ssize_t sizes[2];
  for (int i = 0; i < 2; i++) {
    int file = openat(i == 0 ? upper : lower, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    sizes[i] = file < 0 ? -1 : fgetxattr(file, "security.capability", values[i], sizeof values[i]);
    if (file >= 0) close(file);
  }
  return sizes[0] == sizes[1] && (sizes[0] <= 0 || memcmp(values[0], values[1], (size_t)sizes[0]) == 0);
}

/* Compares to the nanosecond. overlayfs preserves the mtime on copy-up, and a change can happen in the same second as
 * the image's mtime. */
static bool same_time(const struct timespec *a, const struct timespec *b) {
  return a->tv_sec == b->tv_sec && a->tv_nsec == b->tv_nsec;
}

static bool is_same(const struct stat *a, const struct stat *b) {
  if (a->st_mode != b->st_mode || a->st_uid != b->st_uid || a->st_gid != b->st_gid || a->st_rdev != b->st_rdev) return false;
  return S_ISDIR(a->st_mode) || (a->st_size == b->st_size && same_time(&a->st_mtim, &b->st_mtim));
}

static bool has_name(struct dirent **names, int count, const char *name) {
  for (int from = 0, to = count; from < to;) {
    int middle = (from + to) / 2, order = strcmp(names[middle]->d_name, name);
    if (order == 0) return true;
    if (order < 0) from = middle + 1;
    else to = middle;
  }
  return false;
}

static void set_name(size_t length, const char *name) {
  if (length + strlen(name) + 2 > sizeof path) fail(FAILED, "%.100s...: file name too long", path);
  path[length] = '/';
  strcpy(path + length + 1, name);
}

/* An opaque directory hides the lower layers. Lists their entries as deleted, except those that the upper directory
 * also has. */
static void list_hidden(struct dirent **names, int count, const int *lower, int layers, size_t length) {
  for (int i = 0; i < layers; i++) {
    struct dirent **below;
    if (lower[i] < 0) continue;
    int found = list_folder(lower[i], &below);
    for (int at = 0; at < found; at++) {
      struct stat s;
      const char *name = below[at]->d_name;
      if (has_name(names, count, name) || find_lower(lower, layers, name, &s) != i) continue;
      set_name(length, name);
      list('D');
    }
    free_list(below, found);
  }
  path[length] = 0;
}

bool is_listed_in(const char *list, const char *whole, const char *name) {
  for (const char *at = list; *at != 0;) {
    size_t length = strcspn(at, ":");
    const char *subject = *at == '/' ? whole : name;
    if (strlen(subject) == length && strncasecmp(subject, at, length) == 0) return true;
    at += length + (at[length] == ':');
  }
  return false;
}

/* Reports whether `list_written` omits the current directory. The list ends with the exceptions, which are patterns of
 * whole paths that start with "!". */
static bool is_skipped(const char *name) {
  if (!is_listed_in(skipped_directories, path, name)) return false;
  for (const char *at = strstr(skipped_directories, ":!"); at != NULL; at = strstr(at + 1, ":!")) {
    char pattern[256];
    snprintf(pattern, sizeof pattern, "%.*s", (int)strcspn(at + 2, ":"), at + 2);
    if (fnmatch(pattern, path, FNM_CASEFOLD) == 0) return false;
  }
  return true;
}

/* Lists a regular file, unless only its owner or mode differs from the image's file `before`. */
static void list_content(const struct stat *s, const struct stat *before) {
  if (before != NULL && s->st_size == before->st_size && same_time(&s->st_mtim, &before->st_mtim)) return;
  char head[64];
  long long changed_ms = (long long)s->st_ctim.tv_sec * 1000 + s->st_ctim.tv_nsec / 1000000;
  put(head, (size_t)snprintf(head, sizeof head, "%lld %lld ", (long long)s->st_size, changed_ms));
  put(path, strlen(path) + 1);
}

static void close_all(int *folders, int count) {
  for (int i = 0; i < count; i++) close(folders[i]);
  free(folders);
}

/* With the option redirect_dir, a renamed directory of the image stays in its layers, and the upper directory records the
 * old name. The name is relative to the parent directory or, with a leading slash, to the root. */
static bool read_redirect(int folder, char *target) {
  ssize_t size = is_opaque(folder) ? -1 : fgetxattr(folder, "trusted.overlay.redirect", target, PATH_LIMIT - 1);
  if (size > 0) target[size] = 0;
  return size > 0;
}

/* Like `open_lower`, but `view` starts with the upper directory, whose redirect is followed. */
static int open_view(const int *view, int layers, const char *name, int **result) {
  static char target[PATH_LIMIT];
  int count = open_lower(view, layers, name, result);
  if (count == 0 || !read_redirect((*result)[0], target)) return count;
  const int *from = *target == '/' ? image_roots : view + 1;
  int *below = NULL, found = *target == '/' ? image_layers : layers - 1;
  for (const char *part = strtok(target, "/"); part != NULL; part = strtok(NULL, "/")) {
    int *next, more = open_lower(from, strcmp(part, "..") == 0 ? 0 : found, part, &next);
    if (below != NULL) close_all(below, found);
    from = below = next;
    found = more;
  }
  if (below == NULL) return count;
  int *all = malloc(sizeof *all * (size_t)(found + 1));
  if (all == NULL) fail(FAILED, "out of memory");
  all[0] = (*result)[0];
  memcpy(all + 1, below, sizeof *all * (size_t)found);
  for (int i = 1; i < count; i++) close((*result)[i]);
  free(*result);
  free(below);
  *result = all;
  return found + 1;
}

/* Compares the directory `name` in `view`, which is or lies below a renamed directory, with the image's directory of the
 * same name in `lower`. Unlike `walk`, it has to read all layers of the view. */
static void walk_renamed(const int *view, int views, const int *lower, int layers, const char *name, bool is_listed) {
  if (depth == MOST_DEPTH) fail(FAILED, "%s: directories are nested too deeply", path);
  size_t length = strlen(path);
  int *now, now_count = open_view(view, views, name, &now), *then, then_count = open_lower(lower, layers, name, &then);
  levels[depth++] = (struct level){length, is_listed};
  for (int i = 0; i < now_count + then_count; i++) {
    struct dirent **names;
    int count = list_folder(i < now_count ? now[i] : then[i - now_count], &names);
    for (int at = 0; at < count; at++) {
      struct stat s, before;
      const char *each = names[at]->d_name;
      int is = find_lower(now, now_count, each, &s), was = find_lower(then, then_count, each, &before);
      if (i < now_count ? is != i : is >= 0 || was != i - now_count) continue;
      set_name(length, each);
      bool differs = is < 0 || was < 0 || !is_same(&s, &before) || (!S_ISDIR(s.st_mode) && s.st_ino != before.st_ino);
      if (differs) list(is < 0 ? 'D' : was < 0 ? 'A' : 'C');
      if (is >= 0 && S_ISDIR(s.st_mode)) walk_renamed(now, now_count, then, then_count, each, differs);
    }
    free_list(names, count);
  }
  path[length] = 0;
  depth--;
  close_all(now, now_count);
  close_all(then, then_count);
}

/* Lists the content of the directory `name` and returns true if the container has renamed it. `folder` is its descriptor. */
static bool list_renamed(int upper, int folder, const int *lower, int layers, const char *name, bool is_listed) {
  static char target[PATH_LIMIT];
  if (skipped_directories != NULL || !read_redirect(folder, target)) return false;
  int *view = malloc(sizeof *view * (size_t)(layers + 1));
  if (view == NULL) fail(FAILED, "out of memory");
  view[0] = upper;
  memcpy(view + 1, lower, sizeof *view * (size_t)layers);
  walk_renamed(view, layers + 1, lower, layers, name, is_listed);
  free(view);
  return true;
}

static void walk(int upper, const int *lower, int layers);

static void look(int upper, const int *lower, int layers, const char *name) {
  struct stat s, before;
  if (fstatat(upper, name, &s, AT_SYMLINK_NOFOLLOW) != 0) return;
  int found = find_lower(lower, layers, name, &before);
  if (is_whiteout(&s)) {
    if (found >= 0) list('D');
    return;
  }
  /* The runtime's link replaces any /etc/mtab of the image. */
  if (S_ISLNK(s.st_mode) && strcmp(path, "/etc/mtab") == 0) return;
  bool is_listed = false;
  if (skipped_directories != NULL) {
    if (S_ISREG(s.st_mode)) list_content(&s, found < 0 ? NULL : &before);
    else if (is_skipped(name)) return;
  } else if (found < 0 ? !is_own() : !is_same(&s, &before) || (S_ISREG(s.st_mode) && !same_capability(upper, lower[found], name))) {
    list(found < 0 ? 'A' : 'C');
    is_listed = true;
  }
  if (!S_ISDIR(s.st_mode)) return;
  int folder = openat(upper, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (folder < 0) return;
  if (list_renamed(upper, folder, lower, layers, name, is_listed)) {
    close(folder);
    return;
  }
  if (depth == MOST_DEPTH) fail(FAILED, "%s: directories are nested too deeply", path);
  int *below, count = found < 0 ? open_lower(lower, 0, name, &below) : open_lower(lower + found, layers - found, name, &below);
  levels[depth++] = (struct level){strlen(path), is_listed};
  walk(folder, below, count);
  depth--;
  close_all(below, count);
  close(folder);
}

static void walk(int upper, const int *lower, int layers) {
  struct dirent **names;
  size_t length = strlen(path);
  int count = list_folder(upper, &names);
  if (skipped_directories == NULL && is_opaque(upper)) list_hidden(names, count, lower, layers, length);
  for (int i = 0; i < count; i++) {
    if (skipped_directories != NULL && --entries_left < 0) break;
    set_name(length, names[i]->d_name);
    look(upper, lower, layers, names[i]->d_name);
    path[length] = 0;
  }
  free_list(names, count);
}

int *open_layers(int count, char **layers) {
  int *folders = malloc(sizeof *folders * (size_t)count);
  for (int i = 0; folders != NULL && i < count; i++) {
    folders[i] = open(layers[i], O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (folders[i] < 0) fail_at(layers[i]);
  }
  if (folders == NULL) fail(FAILED, "out of memory");
  return folders;
}

void list_changes(int count, char **layers) {
  int *folders = open_layers(count, layers);
  image_roots = folders + 1;
  image_layers = count - 1;
  walk(folders[0], folders + 1, count - 1);
}

void list_written(long max_entries, const char *skipped, int count, char **layers) {
  entries_left = max_entries;
  skipped_directories = skipped;
  list_changes(count, layers);
  if (entries_left >= 0) put("", 1);
}
