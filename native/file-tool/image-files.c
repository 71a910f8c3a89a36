/* Searches the files of an image by reading its overlayfs layers. A search visits all entries of one depth before those of
 * the next, so that a large directory does not use up its limit. */
#include "tool.h"
#include <stdint.h>

enum { MOST_DEPTH = 16, MOST_FILE_BYTES = 4 << 20, MOST_BYTES = 32 << 20 };

/* Examines the entry `name` of the directory `folder` in a layer. Returns false to omit the entries below it. `is_new` is
 * false if the entry was already examined at a smaller depth. */
typedef bool visitor(int folder, const char *name, const struct stat *s, bool is_new);

static char path[PATH_LIMIT];
static const char *skipped;
static visitor *visit;
static long entries_left, bytes_left = MOST_BYTES;
static bool has_deeper;
static char **names_wanted;
static int root;

static bool is_exhausted(void) {
  return entries_left < 0 || bytes_left < 0;
}

static void close_all(int *folders, int count) {
  for (int i = 0; i < count; i++) if (folders[i] >= 0) close(folders[i]);
  free(folders);
}

/* Visits the entries that are `depth` levels below the directory, which `lower` has for each layer. */
static void walk(const int *lower, int layers, int depth) {
  size_t length = strlen(path);
  for (int i = 0; i < layers && !is_exhausted(); i++) {
    struct dirent **names;
    int count = list_folder(lower[i], &names);
    for (int at = 0; at < count && !is_exhausted(); at++) {
      struct stat s;
      const char *name = names[at]->d_name;
      if (depth == 1 && --entries_left < 0) break;
      if (length + strlen(name) + 2 > sizeof path || find_lower(lower, layers, name, &s) != i) continue;
      sprintf(path + length, "/%s", name);
      bool is_folder = S_ISDIR(s.st_mode);
      if (is_folder ? is_listed_in(skipped, path, name) : depth > 1) continue;
      if (!visit(lower[i], name, &s, depth == 1) || !is_folder) continue;
      if (depth == 1) {
        has_deeper = true;
        continue;
      }
      int *below, found = open_lower(lower + i, layers - i, name, &below);
      walk(below, found, depth - 1);
      close_all(below, found);
    }
    free_list(names, count);
  }
  path[length] = 0;
}

/* Ends each depth that it has searched completely with a record `-`, and a complete search with an empty record. */
static void search(const int *lower, int layers) {
  for (int depth = 1; depth <= MOST_DEPTH; depth++) {
    has_deeper = false;
    walk(lower, layers, depth);
    if (is_exhausted()) return;
    put("-", 2);
    if (has_deeper) continue;
    put("", 1);
    return;
  }
}

static void put_record(unsigned long long number) {
  char head[32];
  put(head, (size_t)snprintf(head, sizeof head, "%llu ", number));
  put(path, strlen(path) + 1);
}

static bool visit_named(int folder, const char *name, const struct stat *s, bool is_new) {
  (void)folder;
  for (char **wanted = names_wanted; is_new && S_ISREG(s->st_mode) && *wanted != NULL; wanted++)
    if (strcmp(*wanted, name) == 0) put_record((unsigned long long)s->st_size);
  return true;
}

void list_named(long max_entries, const char *skip, char *names, int count, char **layers) {
  size_t found = 0;
  names_wanted = calloc(strlen(names) + 1, sizeof *names_wanted);
  if (names_wanted == NULL) fail(FAILED, "out of memory");
  for (char *name = strtok(names, "/"); name != NULL; name = strtok(NULL, "/")) names_wanted[found++] = name;
  entries_left = max_entries, skipped = skip, visit = visit_named;
  int *lower = open_layers(count, layers);
  search(lower, count);
  close_all(lower, count);
}

/* Reports whether `other`, which can be invalid, has the content of `file`. Sets `digest` to the FNV-1a hash of `file`. */
static bool has_content(int other, int file, uint64_t *digest) {
  static unsigned char own[1 << 16], theirs[1 << 16];
  bool is_equal = other >= 0;
  *digest = 0xcbf29ce484222325;
  for (ssize_t n; (n = read(file, own, sizeof own)) > 0; bytes_left -= n) {
    for (ssize_t i = 0; i < n; i++) *digest = (*digest ^ own[i]) * 0x100000001b3;
    is_equal = is_equal && read(other, theirs, (size_t)n) == n && memcmp(own, theirs, (size_t)n) == 0;
  }
  return is_equal;
}

static bool has_entries(int parent, const char *name) {
  struct dirent **names;
  int folder = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC), count = list_folder(folder, &names);
  free_list(names, count);
  if (folder >= 0) close(folder);
  return count > 0;
}

static bool visit_hidden(int folder, const char *name, const struct stat *s, bool is_new) {
  struct stat seen;
  if (!S_ISDIR(s->st_mode) && !S_ISREG(s->st_mode)) return false;
  /* O_PATH does not open a device or a pipe that the container has put there. */
  int handle = open_below(root, path, O_PATH);
  bool exists = handle >= 0 && fstat(handle, &seen) == 0 && (seen.st_mode & S_IFMT) == (s->st_mode & S_IFMT);
  if (handle >= 0) close(handle);
  if (S_ISDIR(s->st_mode)) {
    if (!exists && is_new && has_entries(folder, name)) put_record(0);
    return exists;
  }
  bool has_size = exists && seen.st_size == s->st_size;
  if (s->st_size > MOST_FILE_BYTES) {
    if (!has_size) put_record((unsigned long long)s->st_size);
    return false;
  }
  uint64_t digest;
  int file = openat(folder, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
  if (file < 0) fail_at(path);
  int other = has_size ? open_below(root, path, O_RDONLY | O_NONBLOCK | O_NOCTTY) : -1;
  /* The short digest detects a change, but is of little use for guessing the content. */
  if (!has_content(other, file, &digest)) put_record(1 + (digest >> 40));
  if (other >= 0) close(other);
  close(file);
  return false;
}

void list_hidden_files(long max_entries, const char *skip, const char *container, const char *target, int count, char **layers) {
  int *lower = open_layers(count, layers);
  if (snprintf(path, sizeof path, "%s", target) >= (int)sizeof path) fail(REFUSED, "the path is too long");
  for (char *name = strtok(path, "/"); name != NULL; name = strtok(NULL, "/")) {
    int *below, found = open_lower(lower, count, name, &below);
    close_all(lower, count);
    lower = below, count = found;
  }
  strcpy(path, target);
  enter(container);
  root = open("/", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (root < 0) fail_at("/");
  entries_left = max_entries, skipped = skip, visit = visit_hidden;
  search(lower, count);
  close_all(lower, count);
}
