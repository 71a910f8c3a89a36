/* Extracts a tar stream in ustar, pax or GNU format. */
#include "tool.h"
#include <limits.h>
#include <sys/statvfs.h>
#include <sys/time.h>
#include <sys/xattr.h>

/* Maximum size and offset. The sum of two such values cannot overflow. */
static const long long MAX_SIZE = 1LL << 61;

/* One entry, as its headers describe it. */
struct entry {
  char *name, *link, *extra;
  size_t extra_bytes;
  char type;
  mode_t mode;
  uid_t uid;
  gid_t gid;
  dev_t device;
  long long size, real_size; /* The size in the archive, and the full size of a sparse file. */
  struct timespec mtime;
  bool is_sparse, has_map; /* With has_map, the sparse map is at the start of the data. */
  bool has_escaped_names;
  struct part { long long at, bytes; } *parts;
  size_t part_count;
};

static char block[1 << 18];
static int target;
static const char *target_name;
static bool keeps_kinds, owner_given, is_volume;
static uid_t owner_uid;
static gid_t owner_gid;

/* Directory times are set last, because extracting files into a directory changes its mtime. */
struct dated { char *name; struct timespec mtime; };
static struct dated *folders;
static size_t folder_count, folder_room;

/* Returns the exit code for the current errno: REFUSED if the archive caused the error, FAILED if the host did. */
static int entry_error(void) {
  static const int caused_by_archive[] = {E2BIG, EBUSY, EEXIST, EFBIG, EINVAL, EISDIR, ELOOP, EMLINK,
                                          ENAMETOOLONG, ENOENT, ENOTDIR, EOVERFLOW, EPERM, ERANGE, EXDEV};
  for (size_t i = 0; i < sizeof caused_by_archive / sizeof *caused_by_archive; i++)
    if (errno == caused_by_archive[i]) return REFUSED;
  return FAILED;
}

static _Noreturn void fail_entry(const char *name) {
  fail(entry_error(), "%.1000s: %s", name, strerror(errno));
}

static void *more(void *list, size_t bytes) {
  list = realloc(list, bytes);
  if (list == NULL) fail(FAILED, "out of memory");
  return list;
}

/* Reads exactly `bytes`. Returns false if the stream ends before the first byte. */
static bool take(void *to, size_t bytes) {
  size_t done = 0;
  while (done < bytes) {
    ssize_t n = read(0, (char *)to + done, bytes - done);
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) fail(FAILED, "cannot read the archive: %s", strerror(errno));
    if (n == 0 && done == 0) return false;
    if (n == 0) fail(REFUSED, "unexpected EOF");
    done += (size_t)n;
  }
  return true;
}

static void need(void *to, size_t bytes) {
  if (bytes > 0 && !take(to, bytes)) fail(REFUSED, "unexpected EOF");
}

static void skip(long long bytes) {
  while (bytes > 0) {
    size_t part = bytes < (long long)sizeof block ? (size_t)bytes : sizeof block;
    need(block, part);
    bytes -= (long long)part;
  }
}

static long long padding(long long bytes) {
  return (BLOCK - bytes % BLOCK) % BLOCK;
}

/* Skips the padding after a file. EOF is allowed here, because the docker CLI omits the padding at the end of some
 * archives. */
static void skip_padding(long long bytes) {
  size_t left = (size_t)padding(bytes);
  while (left > 0) {
    ssize_t n = read(0, block, left);
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) fail(FAILED, "cannot read the archive: %s", strerror(errno));
    if (n == 0) return;
    left -= (size_t)n;
  }
}

/* Parses a numeric field, which is octal or in GNU's binary form for large and negative values. */
static long long number(const char *field, size_t size) {
  unsigned long long value = 0;
  if ((field[0] & 0x80) != 0) {
    if ((field[0] & 0x40) != 0) value = ~0ULL;
    else value = (unsigned char)field[0] & 0x3f;
    for (size_t i = 1; i < size; i++) value = value << 8 | (unsigned char)field[i];
    return (long long)value;
  }
  for (size_t i = 0; i < size; i++) {
    if (field[i] == ' ' && value == 0) continue;
    if (field[i] < '0' || field[i] > '7') break;
    value = value << 3 | (unsigned)(field[i] - '0');
  }
  return (long long)value;
}

static char *copy(const char *text, size_t most) {
  char *made = strndup(text, most);
  if (made == NULL) fail(FAILED, "out of memory");
  return made;
}

static void replace(char **text, char *by) {
  free(*text);
  *text = by;
}

/* Reads the data of an extension header, which describes the next entry. */
static char *take_extra(long long size) {
  if (size < 0 || size > MOST_EXTRA) fail(REFUSED, "archive/tar: invalid tar header");
  char *text = more(NULL, (size_t)size + 1);
  need(text, (size_t)size);
  text[size] = 0;
  skip(padding(size));
  return text;
}

static struct timespec time_of(const char *text) {
  char *end;
  struct timespec t = {strtoll(text, &end, 10), 0};
  if (*end == '.') {
    long unit = 100000000;
    for (end++; *end >= '0' && *end <= '9' && unit > 0; end++, unit /= 10) t.tv_nsec += (*end - '0') * unit;
  }
  /* The sign applies to the fraction too, but the nanoseconds of a timespec count forward. */
  if (*text == '-' && t.tv_nsec > 0 && t.tv_sec > LLONG_MIN) t = (struct timespec){t.tv_sec - 1, 1000000000 - t.tv_nsec};
  return t;
}

/* Calls `use` for each record of a pax header. A record is `LENGTH KEY=VALUE` followed by a newline. */
static void each_record(char *text, size_t bytes, struct entry *e, void (*use)(struct entry *, const char *, char *, size_t)) {
  for (size_t at = 0; at < bytes;) {
    char *key;
    unsigned long length = strtoul(text + at, &key, 10);
    if (length < 5 || length > bytes - at) fail(REFUSED, "archive/tar: invalid tar header");
    char *end = text + at + length;
    if (key >= end || *key != ' ' || end[-1] != '\n') fail(REFUSED, "archive/tar: invalid tar header");
    char *value = memchr(key, '=', (size_t)(end - key));
    if (value == NULL) fail(REFUSED, "archive/tar: invalid tar header");
    *value++ = 0;
    end[-1] = 0;
    use(e, key + 1, value, (size_t)(end - 1 - value));
    value[-1] = '=';
    end[-1] = '\n';
    at += length;
  }
}

static void add_part(struct entry *e, long long at, long long bytes) {
  if (at < 0 || bytes < 0 || at > MAX_SIZE || bytes > MAX_SIZE || e->part_count == MOST_PARTS)
    fail(REFUSED, "archive/tar: invalid sparse file");
  if ((e->part_count & (e->part_count + 1)) == 0 || e->parts == NULL)
    e->parts = more(e->parts, (e->part_count * 2 + 2) * sizeof *e->parts);
  e->parts[e->part_count++] = (struct part){at, bytes};
}

static void use_record(struct entry *e, const char *key, char *value, size_t bytes) {
  /* The `path` of a sparse file is a placeholder for programs that do not support sparse files. */
  if ((strcmp(key, "path") == 0 && !e->is_sparse) || strcmp(key, "GNU.sparse.name") == 0) replace(&e->name, copy(value, bytes));
  else if (strcmp(key, "linkpath") == 0) replace(&e->link, copy(value, bytes));
  else if (strcmp(key, "size") == 0) e->size = strtoll(value, NULL, 10);
  else if (strcmp(key, "uid") == 0) e->uid = (uid_t)strtoul(value, NULL, 10);
  else if (strcmp(key, "gid") == 0) e->gid = (gid_t)strtoul(value, NULL, 10);
  else if (strcmp(key, "mtime") == 0) e->mtime = time_of(value);
  else if (strcmp(key, "comment") == 0) e->has_escaped_names = strcmp(value, ESCAPED_NAMES) == 0;
  else if (strcmp(key, "GNU.sparse.major") == 0) e->is_sparse = e->has_map = value[0] == '1';
  else if (strcmp(key, "GNU.sparse.realsize") == 0) e->real_size = strtoll(value, NULL, 10);
  else if (strcmp(key, "GNU.sparse.map") == 0 || strcmp(key, "GNU.sparse.numblocks") == 0)
    fail(REFUSED, "%s: sparse files of pax formats 0.0 and 0.1 are not supported: use tar --format=gnu", e->name);
}

/* Reads a GNU sparse map, which has 4 entries in the header and 21 in each extension block. */
static void take_parts(struct entry *e, const char *header) {
  char map[BLOCK];
  const char *list = header + 386;
  bool has_more = header[482] != 0;
  for (size_t count = 4;; count = 21) {
    for (size_t i = 0; i < count && list[i * 24 + 12] != 0; i++)
      add_part(e, number(list + i * 24, 12), number(list + i * 24 + 12, 12));
    if (!has_more) return;
    need(map, sizeof map);
    list = map;
    has_more = map[504] != 0;
  }
}

/* Reads a pax 1.0 sparse map, which is decimal lines in whole blocks before the data. Returns its size. */
static long long take_map(struct entry *e) {
  char map[BLOCK];
  long long taken = 0, value = 0, wanted = -1, at = -1;
  for (long long count = 0; wanted < 0 || count < wanted * 2;) {
    need(map, sizeof map);
    taken += BLOCK;
    if (taken > e->size) fail(REFUSED, "archive/tar: invalid sparse file");
    for (size_t i = 0; i < sizeof map && (wanted < 0 || count < wanted * 2); i++) {
      if (map[i] >= '0' && map[i] <= '9') {
        if (value > 1LL << 58) fail(REFUSED, "archive/tar: invalid sparse file");
        value = value * 10 + map[i] - '0';
        continue;
      }
      if (map[i] != '\n') fail(REFUSED, "archive/tar: invalid sparse file");
      if (wanted < 0) wanted = value;
      else if (count++ % 2 == 0) at = value;
      else add_part(e, at, value);
      value = 0;
    }
  }
  return taken;
}

static bool is_empty(const char *header) {
  for (size_t i = 0; i < BLOCK; i++) if (header[i] != 0) return false;
  return true;
}

/* Reads the next entry's header, including its extension headers. Returns false at the end of the archive. */
static bool next_entry(struct entry *e) {
  struct header h;
  char *long_name = NULL, *long_link = NULL, *extra = NULL;
  size_t extra_bytes = 0;
  free(e->name), free(e->link), free(e->extra), free(e->parts);
  *e = (struct entry){0};
  for (;;) {
    if (!take(&h, sizeof h)) {
      if (is_volume) fail(REFUSED, "the archive is truncated or is not a tar archive");
      return false;
    }
    if (is_empty((char *)&h)) return false;
    unsigned sum = 8 * ' ';
    for (size_t i = 0; i < sizeof h; i++)
      if (i < offsetof(struct header, sum) || i >= offsetof(struct header, type)) sum += ((unsigned char *)&h)[i];
    if (number(h.sum, sizeof h.sum) != (long long)sum) fail(REFUSED, "archive/tar: invalid tar header");
    long long size = number(h.size, sizeof h.size);
    if (h.type == 'L') replace(&long_name, take_extra(size));
    else if (h.type == 'K') replace(&long_link, take_extra(size));
    else if (h.type == 'g') free(take_extra(size)); /* Global headers are ignored, as they hold only comments. */
    else if (h.type == 'x') {
      replace(&extra, take_extra(size));
      extra_bytes = (size_t)size;
    } else break;
  }
  bool has_prefix = memcmp(h.magic, "ustar\0", 6) == 0 && h.prefix[0] != 0;
  char name[sizeof h.prefix + sizeof h.name + 2];
  snprintf(name, sizeof name, "%.155s%s%.100s", has_prefix ? h.prefix : "", has_prefix ? "/" : "", h.name);
  e->name = long_name != NULL ? long_name : copy(name, sizeof name);
  e->link = long_link != NULL ? long_link : copy(h.link, sizeof h.link);
  e->type = h.type == 0 || h.type == '7' ? '0' : h.type;
  e->mode = (mode_t)number(h.mode, sizeof h.mode) & 07777;
  e->uid = (uid_t)number(h.uid, sizeof h.uid);
  e->gid = (gid_t)number(h.gid, sizeof h.gid);
  e->size = number(h.size, sizeof h.size);
  e->mtime.tv_sec = number(h.mtime, sizeof h.mtime);
  e->device = makedev((unsigned)number(h.major, sizeof h.major), (unsigned)number(h.minor, sizeof h.minor));
  e->extra = extra;
  e->extra_bytes = extra_bytes;
  e->real_size = -1;
  if (extra != NULL) each_record(extra, extra_bytes, e, use_record);
  if (e->type == 'S') {
    e->type = '0';
    e->is_sparse = true;
    e->real_size = number((char *)&h + 483, 12);
    take_parts(e, (char *)&h);
  }
  /* Old tar formats mark a directory only with a trailing slash. */
  size_t length = strlen(e->name);
  if (e->type == '0' && length > 0 && e->name[length - 1] == '/') e->type = '5';
  if (e->size < 0 || e->size > MAX_SIZE) fail(REFUSED, "archive/tar: invalid tar header");
  return true;
}

/* Returns a name relative to the target, without dot components or double slashes. Fails if it escapes the target. */
static char *clean(const char *name) {
  if (strlen(name) >= PATH_LIMIT) fail(REFUSED, "%.100s...: file name too long", name);
  char *made = copy(name, PATH_LIMIT), *to = made;
  for (const char *at = made; *at != 0;) {
    size_t length = strcspn(at, "/");
    const char *next = at + length + (at[length] == '/');
    if (length == 2 && at[0] == '.' && at[1] == '.') {
      if (to == made) fail(REFUSED, "\"%s\" is outside of \"%s\"", name, target_name);
      while (to > made && *--to != '/') continue;
    } else if (length > 0 && !(length == 1 && at[0] == '.')) {
      if (to > made) *to++ = '/';
      memmove(to, at, length);
      to += length;
    }
    at = next;
  }
  *to = 0;
  return made;
}

/* Opens a directory under the target, creating it and its parents if necessary. */
static int open_made(char *folder) {
  int found = *folder == 0 ? dup(target) : open_below(target, folder, O_RDONLY | O_DIRECTORY);
  if (found >= 0 || errno != ENOENT) return found;
  char *slash = strrchr(folder, '/'), nothing[1] = "";
  if (slash != NULL) *slash = 0;
  int above = open_made(slash == NULL ? nothing : folder);
  if (slash != NULL) *slash = '/';
  if (above < 0) return above;
  const char *name = slash == NULL ? folder : slash + 1;
  found = mkdirat(above, name, 0755) != 0 && errno != EEXIST ? -1 : open_below(above, name, O_RDONLY | O_DIRECTORY);
  close(above);
  return found;
}

/* Changes the working directory to an entry's parent. Returns the last component of its name. */
static const char *enter_parent(char *name) {
  static char entered[PATH_LIMIT];
  static bool is_inside;
  char *slash = strrchr(name, '/'), nothing[1] = "";
  if (slash != NULL) *slash = 0;
  char *parent = slash == NULL ? nothing : name;
  if (!is_inside || strcmp(parent, entered) != 0) {
    int folder = open_made(parent);
    if (folder < 0 || fchdir(folder) != 0) fail_entry(parent);
    close(folder);
    snprintf(entered, sizeof entered, "%s", parent);
    is_inside = true;
  }
  if (slash == NULL) return name;
  *slash = '/';
  return slash + 1;
}

void remove_tree(int parent, const char *name) {
  if (unlinkat(parent, name, 0) == 0 || errno == ENOENT) return;
  if (errno != EISDIR && errno != EPERM) fail_entry(name);
  struct dirent **names;
  int folder = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (folder < 0) fail_entry(name);
  int count = list_folder(folder, &names);
  for (int i = 0; i < count; i++) remove_tree(folder, names[i]->d_name);
  free_list(names, count);
  close(folder);
  if (unlinkat(parent, name, AT_REMOVEDIR) != 0 && errno != ENOENT) fail_entry(name);
}

/* Writes data at an offset. Blocks that contain only zeros are skipped and become holes. */
static void write_at(int file, const char *data, size_t bytes, long long at, const char *name) {
  static const char zeros[4096];
  while (bytes > 0) {
    size_t part = bytes < sizeof zeros ? bytes : sizeof zeros;
    bool is_hole = memcmp(data, zeros, part) == 0;
    /* Extend the run while the blocks are of the same kind. */
    while (part < bytes) {
      size_t next = bytes - part < sizeof zeros ? bytes - part : sizeof zeros;
      if ((memcmp(data + part, zeros, next) == 0) != is_hole) break;
      part += next;
    }
    for (size_t done = is_hole ? part : 0; done < part;) {
      ssize_t n = pwrite(file, data + done, part - done, at + (long long)done);
      if (n < 0 && errno == EINTR) continue;
      if (n <= 0) fail(n < 0 ? entry_error() : FAILED, "write %s: %s", name, strerror(errno));
      done += (size_t)n;
    }
    data += part;
    at += (long long)part;
    bytes -= part;
  }
}

static void write_part(int file, long long at, long long bytes, const char *name) {
  while (bytes > 0) {
    size_t part = bytes < (long long)sizeof block ? (size_t)bytes : sizeof block;
    need(block, part);
    write_at(file, block, part, at, name);
    at += (long long)part;
    bytes -= (long long)part;
  }
}

static void write_file(struct entry *e, const char *name, int file) {
  long long left = e->size;
  if (e->has_map) left -= take_map(e);
  if (e->is_sparse) {
    for (size_t i = 0; i < e->part_count; i++) {
      if (e->parts[i].bytes > left) fail(REFUSED, "archive/tar: invalid sparse file");
      write_part(file, e->parts[i].at, e->parts[i].bytes, name);
      left -= e->parts[i].bytes;
    }
    skip(left);
  } else write_part(file, 0, left, name);
  skip_padding(e->size);
  if (ftruncate(file, e->is_sparse && e->real_size >= 0 ? e->real_size : e->size) != 0) fail_entry(name);
}

static const char *present;
static int opened;

static void unescape(char *name) {
  char *to = name;
  for (const char *from = name; *from != 0; to++) {
    bool is_equals = strncmp(from, "%3D", 3) == 0, is_escape = is_equals || strncmp(from, "%25", 3) == 0;
    *to = is_equals ? '=' : *from;
    from += is_escape ? 3 : 1;
  }
  *to = 0;
}

static void set_attribute(struct entry *e, const char *key, char *value, size_t bytes) {
  if (strncmp(key, "SCHILY.xattr.", 13) != 0) return;
  char *name = copy(key + 13, MOST_EXTRA);
  if (e->has_escaped_names) unescape(name);
  if ((opened >= 0 ? fsetxattr(opened, name, value, bytes, 0) : lsetxattr(present, name, value, bytes, 0)) != 0) {
    if (errno != ENOTSUP && errno != EPERM) fail_entry(present);
    if (is_volume) add_warning(WARN_NOT_RESTORED, strchr(e->name, '/') == NULL ? "" : strchr(e->name, '/') + 1);
  }
  free(name);
}

void remove_acls(int file, const char *name) {
  static const char *const keys[] = {"system.posix_acl_access", "system.posix_acl_default"};
  for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
    int result = file >= 0 ? fremovexattr(file, keys[i]) : lremovexattr(name, keys[i]);
    if (result != 0 && errno != ENODATA && errno != ENOTSUP && errno != EPERM && errno != EACCES) fail_entry(name);
  }
}

/* Creates an entry. Returns an open descriptor for a regular file or directory, and -1 otherwise. */
static int make(struct entry *e, const char *name, bool is_there) {
  int file;
  switch (e->type) {
    case '0':
      file = open(name, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600);
      if (file < 0) fail_entry(e->name);
      write_file(e, e->name, file);
      return file;
    case '2':
      if (symlink(e->link, name) != 0) fail_entry(e->name);
      return -1;
    case '3':
    case '4':
    case '6': {
      mode_t kind = e->type == '3' ? S_IFCHR : e->type == '4' ? S_IFBLK : S_IFIFO;
      if (mknod(name, kind | e->mode, e->device) != 0) fail_entry(e->name);
      return -1;
    }
    case '5':
      if (!is_there && mkdir(name, 0700) != 0) fail_entry(e->name);
      file = open(name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
      if (file < 0) fail_entry(e->name);
      return file;
    default: fail(REFUSED, "%s: unhandled tar header type %d", e->name, e->type);
  }
}

/* Sets an entry's metadata. It uses the descriptor if there is one, because the container may have replaced the name
 * with a symlink. */
static void describe(struct entry *e, const char *name, int file) {
  uid_t uid = owner_given ? owner_uid : e->uid;
  gid_t gid = owner_given ? owner_gid : e->gid;
  struct timespec times[2] = {e->mtime, e->mtime};
  if ((file >= 0 ? fchown(file, uid, gid) : lchown(name, uid, gid)) != 0) fail_entry(e->name);
  present = name;
  opened = file;
  /* A new entry inherits the default ACL of its directory, which the original does not always have. */
  if (is_volume && e->type != '2') remove_acls(file, name);
  if (e->extra != NULL) each_record(e->extra, e->extra_bytes, e, set_attribute);
  /* Set the mode after the owner, because chown clears the setuid bit. */
  if (file >= 0 && fchmod(file, e->mode) != 0) fail_entry(e->name);
  /* A device or FIFO has no descriptor. During a restore, a swapped symlink could only lead to another file of the volume. */
  if (is_volume && file < 0 && e->type != '2' && chmod(name, e->mode) != 0) fail_entry(e->name);
  if ((file >= 0 ? futimens(file, times) : utimensat(AT_FDCWD, name, times, AT_SYMLINK_NOFOLLOW)) != 0) fail_entry(e->name);
  if (file >= 0) close(file);
}

/* Creates a hard link to an existing file, whose name is relative to the target. */
static void make_link(struct entry *e, const char *name) {
  char *other = clean(e->link);
  char *slash = strrchr(other, '/');
  if (slash != NULL) *slash = 0;
  int folder = slash == NULL ? dup(target) : open_below(target, other, O_PATH | O_DIRECTORY);
  if (folder < 0 || linkat(folder, slash == NULL ? other : slash + 1, AT_FDCWD, name, 0) != 0)
    fail(entry_error(), "link %.1000s %.1000s: %s", e->link, e->name, strerror(errno));
  close(folder);
  free(other);
}

static void extract(struct entry *e) {
  struct stat s;
  char *whole = clean(e->name);
  if (*whole == 0) { /* The entry is the target directory, which is left unchanged. */
    skip(e->size + padding(e->size));
    free(whole);
    return;
  }
  const char *name = enter_parent(whole);
  bool is_there = lstat(name, &s) == 0, is_folder = is_there && S_ISDIR(s.st_mode);
  if (is_there && is_folder != (e->type == '5') && keeps_kinds)
    fail(REFUSED, is_folder ? "cannot overwrite directory \"%s/%s\" with non-directory \"%s\"" : "cannot overwrite non-directory \"%s/%s\" with directory \"%s\"",
         strcmp(target_name, "/") == 0 ? "" : target_name, whole, target_name);
  if (is_there && !(is_folder && e->type == '5')) {
    remove_tree(AT_FDCWD, name);
    is_there = false;
  }
  if (e->type == '1') {
    make_link(e, name);
    skip(e->size + padding(e->size));
    free(whole);
    return;
  }
  int file = make(e, name, is_there);
  if (e->type != '0') skip(e->size + padding(e->size));
  describe(e, name, file);
  if (e->type == '5') {
    if (folder_count == folder_room) {
      folder_room = folder_room * 2 + 64;
      folders = more(folders, folder_room * sizeof *folders);
    }
    folders[folder_count++] = (struct dated){whole, e->mtime};
  } else free(whole);
}

static void check_writable(void) {
  struct statvfs s;
  struct statx here, root;
  if (fstatvfs(target, &s) != 0 || (s.f_flag & ST_RDONLY) == 0) return;
  bool known = statx(target, "", AT_EMPTY_PATH, STATX_MNT_ID, &here) == 0 && statx(AT_FDCWD, "/", 0, STATX_MNT_ID, &root) == 0;
  if (known && here.stx_mnt_id != root.stx_mnt_id) fail(MOUNT_READ_ONLY, "mounted volume is marked read-only");
  fail(ROOT_READ_ONLY, "container rootfs is marked read-only");
}

void unpack(const char *path, bool keep_kinds, const char *owner) {
  struct entry e = {0};
  char *whole = more(NULL, strlen(path) + 2);
  sprintf(whole, "/%s", path);
  target_name = path;
  keeps_kinds = keep_kinds;
  owner_given = sscanf(owner, "%u:%u", &owner_uid, &owner_gid) == 2;
  target = open_below(AT_FDCWD, whole, O_RDONLY | O_DIRECTORY);
  if (target < 0 && errno == ENOTDIR) fail(REFUSED, "extraction point is not a directory");
  if (target >= 0 && is_kernels(target)) errno = ENOENT;
  if (target < 0 || is_kernels(target)) fail_at(path);
  check_writable();
  while (next_entry(&e)) extract(&e);
  for (size_t i = folder_count; i-- > 0;) {
    struct timespec times[2] = {folders[i].mtime, folders[i].mtime};
    const char *name = enter_parent(folders[i].name);
    /* The container may have removed the directory in the meantime. */
    if (utimensat(AT_FDCWD, name, times, AT_SYMLINK_NOFOLLOW) != 0 && errno != ENOENT) fail_entry(folders[i].name);
  }
  /* Drain the trailing blocks, so that the sender does not get a broken pipe. */
  while (read(0, block, sizeof block) > 0) continue;
}

void unpack_volume(const char *path) {
  is_volume = true;
  unpack(path, false, "-");
}
