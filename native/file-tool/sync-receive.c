/* The destination of a volume copy. Only this program writes to the staging directory, which contains:
 *   volume/_data  the copy
 *   index         the description of the copy's regular files. It exists only while it matches what is on disk.
 *   stash         renamed files, during a pass
 * The operations come from another node, so names are validated and no symlink is followed. */
#include "sync.h"
#include <limits.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>

#define DATA "volume/_data"

enum { PAGE = 4096, MAX_ATTRIBUTE_BYTES = 1 << 24, MAX_SINGLE_SYNCS = 128 };
/* Free space is checked after this many bytes. A new entry counts as ENTRY_BYTES. */
enum { SPACE_CHECK_BYTES = 1 << 20, ENTRY_BYTES = 1 << 14, WRITEBACK_BYTES = 8 << 20 };

static int stage, root, stash;
static FILE *next_index;
static uint64_t received_bytes, min_free_bytes, min_free_inodes;
/* The files and directories to sync. Syncing the whole file system would also wait for the writes of other containers. */
static int modified[MAX_SINGLE_SYNCS], modified_count;
static bool needs_full_sync;
/* A temporary copy is discarded after a crash, so it is never synced. */
static bool is_temporary;
static struct buffer text, attributes;

static _Noreturn void fail_invalid(const char *why) {
  fail(REFUSED, "the data from the other node is invalid: %s", why);
}

static void report_progress(void) {
  if (!is_report_due()) return;
  printf("%llu\n", (unsigned long long)received_bytes);
  if (fflush(stdout) != 0) exit(FAILED);
}

/* Waits for the process of an earlier pass, which can outlive shoald for a moment. */
static void enter_stage(const char *path) {
  enter(path);
  stage = open_subdirectory(AT_FDCWD, "/");
  if (stage < 0 || flock(stage, LOCK_EX) != 0 || (root = open_subdirectory(stage, DATA)) < 0) fail_sync("open");
}

static void start_index(void) {
  next_index = fopen("/index.new", "w");
  if (next_index == NULL) fail_sync("write the index of");
}

static void write_index(const void *data, size_t bytes) {
  if (bytes > 0 && fwrite(data, 1, bytes, next_index) != bytes) fail_sync("write the index of");
}

static void sync_changes(void) {
  if (needs_full_sync && syncfs(stage) != 0) fail_sync("sync");
  for (int i = 0; i < modified_count && !needs_full_sync; i++) if (fsync(modified[i]) != 0) fail_sync("sync");
  if (fsync(fileno(next_index)) != 0) fail_sync("write the index of");
}

/* Syncs the files before the index, so that an index never describes content that a power loss has undone. */
static void commit_index(void) {
  if (fflush(next_index) != 0) fail_sync("write the index of");
  if (!is_temporary) sync_changes();
  if (renameat(stage, "index.new", stage, "index") != 0) fail_sync("write the index of");
}

static void index_file(int file, const struct stat *s, const uint64_t *key) {
  static uint64_t data[SYNC_BLOCK / 8];
  static struct buffer digests;
  struct block_reader reader = {.file = file, .size = (uint64_t)s->st_size, .key = key, .on_progress = report_progress};
  digests.used = text.used = 0;
  for (struct digest digest; next_block(&reader, data, &digest) > 0;) append(&digests, &digest, sizeof digest);
  struct stamp stamp = {.size = reader.size, .digest_count = digests.used / sizeof(struct digest)};
  append_string(&text, sync_path, strlen(sync_path));
  append(&text, &stamp, sizeof stamp);
  write_index(text.data, text.used);
  write_index(digests.data, digests.used);
}

static void index_directory(int directory, const uint64_t *key) {
  struct dirent **names;
  int count = list_folder(directory, &names);
  for (int i = 0; i < count; i++) {
    struct stat s;
    size_t length = push_name(names[i]->d_name);
    if (fstatat(directory, names[i]->d_name, &s, AT_SYMLINK_NOFOLLOW) != 0) fail_sync("read");
    /* An inode is listed once, so that two files of the source never share it by accident. */
    if (S_ISDIR(s.st_mode) || (S_ISREG(s.st_mode) && (s.st_nlink == 1 || first_of_inode(&s, "") == NULL))) {
      int file = openat(directory, names[i]->d_name, O_RDONLY | O_NOFOLLOW | O_NOATIME | O_CLOEXEC);
      if (file < 0) fail_sync("open");
      if (S_ISDIR(s.st_mode)) index_directory(file, key);
      else index_file(file, &s, key);
      close(file);
    }
    pop_name(length);
    report_progress();
  }
  free_list(names, count);
  if (count > 0) needs_full_sync = true;
}

void sync_index(const char *path) {
  static struct index_header header = {.format = SYNC_FORMAT};
  enter_stage(path);
  if (faccessat(stage, "index", F_OK, 0) == 0) return;
  for (size_t done = 0; done < sizeof header.key; done += 256)
    if (getrandom((char *)header.key + done, 256, 0) != 256) fail(FAILED, "cannot generate a key: %s", strerror(errno));
  remove_tree(stage, "stash");
  start_index();
  write_index(&header, sizeof header);
  index_directory(root, header.key);
  write_index(&(uint64_t){0}, sizeof(uint64_t));
  commit_index();
}

static void mark_modified(int file) {
  if (modified_count == MAX_SINGLE_SYNCS) needs_full_sync = true;
  if (!needs_full_sync && (modified[modified_count++] = dup(file)) < 0) fail_sync("open");
}

/* Exits before writing `bytes` would take the disk below its minimum of free space or inodes. */
static void claim_space(uint64_t bytes) {
  static uint64_t unchecked = SPACE_CHECK_BYTES;
  struct statvfs s;
  if ((unchecked += bytes) < SPACE_CHECK_BYTES) return;
  unchecked = 0;
  if (fstatvfs(stage, &s) != 0) fail_sync("measure the free space for");
  if (s.f_blocks > 0 && (uint64_t)s.f_bavail * s.f_frsize < min_free_bytes + 2 * SPACE_CHECK_BYTES) fail(NO_SPACE, "not enough free disk space");
  if (s.f_files > 0 && s.f_favail < min_free_inodes + 2 * SPACE_CHECK_BYTES / ENTRY_BYTES) fail(NO_SPACE, "not enough free inodes");
}

static void check_name(const char *name) {
  if (*name == 0 || strchr(name, '/') != NULL || strcmp(name, ".") == 0 || strcmp(name, "..") == 0) fail_invalid("a name is not allowed");
}

/* Reads a name and appends it to the current path. Returns the name. */
static const char *take_name(void) {
  take_string(&text, NAME_MAX);
  check_name(text.data);
  size_t length = push_name(text.data);
  return sync_path + length + (length > 0);
}

/* Reads a path in the copy. Returns its open directory, and its last component in `name`. */
static int take_path(char **name) {
  take_string(&text, PATH_LIMIT);
  int at = dup(root);
  *name = text.data;
  for (char *slash; at >= 0 && (slash = strchr(*name, '/')) != NULL; *name = slash + 1) {
    *slash = 0;
    check_name(*name);
    int next = open_subdirectory(at, *name);
    if (next >= 0) close(at);
    at = next;
  }
  if (at < 0) fail_sync("find the previous name of");
  check_name(*name);
  return at;
}

/* Returns the attribute at `*at` and advances `*at`. */
static const char *next_attribute(const struct buffer *list, size_t *at, const char **value, uint64_t *bytes) {
  const char *name = list->data + *at;
  size_t head = strnlen(name, list->used - *at) + 1 + sizeof *bytes;
  if (head > list->used - *at) fail_invalid("an attribute is incomplete");
  memcpy(bytes, name + head - sizeof *bytes, sizeof *bytes);
  if (*bytes > list->used - *at - head) fail_invalid("an attribute is incomplete");
  *value = name + head;
  *at += head + *bytes;
  return name;
}

static struct metadata take_metadata(void) {
  struct metadata metadata;
  take(&metadata, sizeof metadata);
  take_string(&attributes, MAX_ATTRIBUTE_BYTES);
  return metadata;
}

/* Applies metadata to the open `file`, or to `name` in the working directory. Reports whether anything differed. */
static bool apply_metadata(int file, const char *name, const struct metadata *wanted) {
  static struct buffer present;
  struct stat s;
  const char *value;
  uint64_t bytes;
  if ((file >= 0 ? fstat(file, &s) : lstat(name, &s)) != 0) fail_sync("read");
  read_attributes(file, name, &present);
  bool has_owner = s.st_uid == wanted->uid && s.st_gid == wanted->gid;
  bool has_time = (uint64_t)s.st_mtim.tv_sec == wanted->mtime_s && (uint64_t)s.st_mtim.tv_nsec == wanted->mtime_ns;
  bool has_attributes = present.used == attributes.used && (present.used == 0 || memcmp(present.data, attributes.data, present.used) == 0);
  if (has_owner && has_time && has_attributes && s.st_mode == wanted->mode) return false;
  /* Changing the owner clears capabilities and setuid bits, and an ACL changes the mode, so the order matters. */
  uid_t uid = (uid_t)wanted->uid;
  gid_t gid = (gid_t)wanted->gid;
  if (!has_owner && (file >= 0 ? fchown(file, uid, gid) : lchown(name, uid, gid)) != 0) fail_sync("set the owner of");
  for (size_t at = 0; at < present.used;) {
    const char *key = next_attribute(&present, &at, &value, &bytes);
    if ((file >= 0 ? fremovexattr(file, key) : lremovexattr(name, key)) != 0 && errno != ENODATA) fail_sync("remove an attribute of");
  }
  for (size_t at = 0; at < attributes.used;) {
    const char *key = next_attribute(&attributes, &at, &value, &bytes);
    if ((file >= 0 ? fsetxattr(file, key, value, bytes, 0) : lsetxattr(name, key, value, bytes, 0)) != 0)
      fail(FAILED, "cannot set the attribute %.255s of /%.1000s: %s", key, sync_path, strerror(errno));
  }
  mode_t mode = wanted->mode & 07777;
  if (!S_ISLNK(s.st_mode) && (file >= 0 ? fchmod(file, mode) : chmod(name, mode)) != 0) fail_sync("set the mode of");
  struct timespec times[] = {{(time_t)wanted->atime_s, (long)wanted->atime_ns}, {(time_t)wanted->mtime_s, (long)wanted->mtime_ns}};
  if ((file >= 0 ? futimens(file, times) : utimensat(AT_FDCWD, name, times, AT_SYMLINK_NOFOLLOW)) != 0) fail_sync("set the times of");
  return true;
}

/* Returns the next operation, after handling those that can appear anywhere. */
static char take_operation(void) {
  for (;;) {
    char operation;
    take(&operation, 1);
    report_progress();
    if (operation == OP_ALIVE) continue;
    if (operation != OP_INDEX) return operation;
    take_string(&text, SYNC_BLOCK);
    claim_space(text.used);
    write_index(text.data, text.used);
  }
}

static void write_at(int file, const char *data, size_t bytes, uint64_t offset) {
  for (size_t done = 0; done < bytes;) {
    ssize_t n = pwrite(file, data + done, bytes - done, (off_t)(offset + done));
    if (n <= 0) fail_sync("write");
    done += (size_t)n;
  }
}

static void punch_hole(int file, size_t bytes, uint64_t offset) {
  static const char zeros[SYNC_BLOCK];
  if (fallocate(file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)offset, (off_t)bytes) != 0) write_at(file, zeros, bytes, offset);
}

/* Writes a block. Pages of zeros become holes. The file has no data from `old_size` on. */
static void write_block(int file, const char *data, size_t bytes, uint64_t offset, uint64_t old_size) {
  for (size_t start = 0, end = 0; start < bytes; start = end) {
    bool is_hole = is_zeros(data + start, bytes - start < PAGE ? bytes - start : PAGE);
    do end = bytes - end < PAGE ? bytes : end + PAGE;
    while (end < bytes && is_zeros(data + end, bytes - end < PAGE ? bytes - end : PAGE) == is_hole);
    if (!is_hole) write_at(file, data + start, end - start, offset + start);
    else if (offset + start < old_size) punch_hole(file, end - start, offset + start);
  }
}

static const char *stash_name(uint64_t number) {
  static char name[24];
  snprintf(name, sizeof name, "%llu", (unsigned long long)number);
  return name;
}

static int open_file(int parent, const char *name, uint64_t origin, struct stat *s) {
  if (origin != ORIGIN_IN_PLACE) {
    claim_space(ENTRY_BYTES);
    remove_tree(parent, name);
  }
  if (origin >= ORIGIN_STASH && renameat(stash, stash_name(origin - ORIGIN_STASH), parent, name) != 0) fail_sync("rename");
  /* Opening a device can have side effects, so the type is checked first. */
  if (origin != ORIGIN_NONE && (fstatat(parent, name, s, AT_SYMLINK_NOFOLLOW) != 0 || !S_ISREG(s->st_mode))) fail_invalid("a file is missing");
  int file = openat(parent, name, O_WRONLY | O_NOFOLLOW | O_CLOEXEC | (origin == ORIGIN_NONE ? O_CREAT | O_EXCL : 0), 0600);
  if (file < 0 || fstat(file, s) != 0) fail_sync("create");
  return file;
}

/* Like the other functions that receive an entry, it reports whether the parent directory has changed. */
static bool receive_file(int parent, const char *name) {
  struct stat s;
  uint64_t origin = take_number(), size = take_number(), unflushed = 0;
  int file = open_file(parent, name, origin, &s);
  bool is_modified = origin != ORIGIN_IN_PLACE || (uint64_t)s.st_size != size;
  if ((uint64_t)s.st_size != size && ftruncate(file, (off_t)size) != 0) fail_sync("resize");
  for (char operation; (operation = take_operation()) != OP_CLOSE; is_modified = true) {
    if (operation != OP_WRITE && operation != OP_ZERO) fail_invalid("unknown operation");
    uint64_t offset = take_number();
    if (operation == OP_WRITE) take_string(&text, SYNC_BLOCK);
    uint64_t bytes = operation == OP_WRITE ? text.used : take_number();
    if (bytes > SYNC_BLOCK || offset > size || bytes > size - offset) fail_invalid("a block is outside its file");
    claim_space(bytes);
    if (operation == OP_ZERO) {
      punch_hole(file, bytes, offset);
      continue;
    }
    write_block(file, text.data, bytes, offset, (uint64_t)s.st_size);
    received_bytes += bytes;
    /* Writing back early keeps the sync at the end short. That sync reports the errors. */
    if (is_temporary || (unflushed += bytes) < WRITEBACK_BYTES) continue;
    (void)sync_file_range(file, 0, 0, SYNC_FILE_RANGE_WRITE);
    unflushed = 0;
  }
  struct metadata metadata = take_metadata();
  if (apply_metadata(file, NULL, &metadata) || is_modified) mark_modified(file);
  close(file);
  return origin != ORIGIN_IN_PLACE;
}

static bool receive_link(int parent, const char *name) {
  struct stat first, present;
  char *first_name;
  int directory = take_path(&first_name);
  if (fstatat(directory, first_name, &first, AT_SYMLINK_NOFOLLOW) != 0) fail_sync("link");
  bool is_linked = fstatat(parent, name, &present, AT_SYMLINK_NOFOLLOW) == 0 && present.st_ino == first.st_ino;
  if (!is_linked) {
    claim_space(ENTRY_BYTES);
    remove_tree(parent, name);
    if (linkat(directory, first_name, parent, name, 0) != 0) fail_sync("link");
    needs_full_sync = true;
  }
  close(directory);
  return !is_linked;
}

static bool receive_special(int parent, const char *name) {
  static char target[PATH_MAX];
  struct stat s;
  take_string(&text, PATH_MAX);
  struct metadata metadata = take_metadata();
  mode_t type = metadata.mode & S_IFMT;
  if (type != S_IFLNK && type != S_IFCHR && type != S_IFBLK && type != S_IFIFO && type != S_IFSOCK) fail_invalid("unknown file type");
  if (fchdir(parent) != 0) fail_sync("create");
  /* An entry with other names is created again, because the source may have separated them. */
  bool is_present = lstat(name, &s) == 0 && (s.st_mode & S_IFMT) == type && s.st_rdev == metadata.rdev && s.st_nlink == 1;
  if (is_present && type == S_IFLNK)
    is_present = readlink(name, target, sizeof target) == (ssize_t)text.used && memcmp(target, text.data, text.used) == 0;
  if (!is_present) {
    claim_space(ENTRY_BYTES);
    remove_tree(parent, name);
    if ((type == S_IFLNK ? symlink(text.data, name) : mknod(name, type | 0600, metadata.rdev)) != 0) fail_sync("create");
  }
  /* These files cannot be opened for fsync. */
  if (apply_metadata(-1, name, &metadata) || !is_present) needs_full_sync = true;
  return !is_present;
}

/* Reads the sorted names of the source's directory, and removes all other entries. Reports whether there were any. */
static bool remove_others(int directory) {
  struct dirent **names;
  bool has_removed = false;
  int count = list_folder(directory, &names), at = 0;
  for (uint64_t left = take_number();; left--) {
    if (left > 0) take_string(&text, NAME_MAX);
    for (; at < count && (left == 0 || strcmp(names[at]->d_name, text.data) < 0); at++) {
      remove_tree(directory, names[at]->d_name);
      has_removed = true;
      report_progress();
    }
    if (left == 0) break;
    if (at < count && strcmp(names[at]->d_name, text.data) == 0) at++;
  }
  free_list(names, count);
  return has_removed;
}

static void receive_entries(int directory, bool is_modified);

static bool receive_directory(int parent, const char *name) {
  int directory = open_subdirectory(parent, name);
  bool is_new = directory < 0;
  if (is_new) {
    if (errno != ENOENT && errno != ENOTDIR && errno != ELOOP) fail_sync("open");
    claim_space(ENTRY_BYTES);
    remove_tree(parent, name);
    if (mkdirat(parent, name, 0700) != 0 || (directory = open_subdirectory(parent, name)) < 0) fail_sync("create");
  }
  receive_entries(directory, is_new);
  close(directory);
  return is_new;
}

static void receive_entries(int directory, bool is_modified) {
  size_t length = strlen(sync_path);
  is_modified |= remove_others(directory);
  for (char operation; (operation = take_operation()) != OP_LEAVE; pop_name(length)) {
    const char *name = take_name();
    if (operation == OP_DIRECTORY) is_modified |= receive_directory(directory, name);
    else if (operation == OP_FILE) is_modified |= receive_file(directory, name);
    else if (operation == OP_LINK) is_modified |= receive_link(directory, name);
    else if (operation == OP_SPECIAL) is_modified |= receive_special(directory, name);
    else if (operation == OP_REMOVE) {
      remove_tree(directory, name);
      is_modified = true;
    } else fail_invalid("unknown operation");
  }
  struct metadata metadata = take_metadata();
  if (apply_metadata(directory, NULL, &metadata) || is_modified) mark_modified(directory);
}

static void receive_stash(void) {
  char *name;
  int directory = take_path(&name);
  if (renameat(directory, name, stash, stash_name(take_number())) != 0) fail_sync("rename a file of");
  mark_modified(directory);
  close(directory);
}

void sync_receive(const char *path, const char *free_bytes, const char *free_inodes, bool temporary) {
  is_temporary = temporary;
  min_free_bytes = strtoull(free_bytes, NULL, 10);
  min_free_inodes = strtoull(free_inodes, NULL, 10);
  setvbuf(stdin, NULL, _IOFBF, 1 << 18);
  enter_stage(path);
  start_index();
  /* The index stays valid if the source fails before it sends a change. */
  char operation = take_operation();
  if (unlinkat(stage, "index", 0) != 0 || (!is_temporary && fsync(stage) != 0)) fail_sync("remove the index of");
  if (mkdirat(stage, "stash", 0700) != 0 || (stash = open_subdirectory(stage, "stash")) < 0) fail_sync("prepare");
  for (; operation == OP_STASH; operation = take_operation()) receive_stash();
  if (operation != OP_DIRECTORY) fail_invalid("unknown operation");
  take_string(&text, NAME_MAX);
  receive_entries(root, false);
  if (take_operation() != OP_END) fail_invalid("unknown operation");
  remove_tree(stage, "stash");
  commit_index();
  /* The input ends when the source has confirmed the pass. */
  if (getchar() != EOF) fail_invalid("data follows the last operation");
  printf("%llu\n", (unsigned long long)received_bytes);
}

void sync_discard(const char *parent, const char *name) {
  enter(parent);
  stage = open_subdirectory(AT_FDCWD, name);
  if (stage < 0 && errno == ENOENT) return;
  /* Without its index, a partially removed copy is still a valid start for another pass. */
  if (stage < 0 || flock(stage, LOCK_EX) != 0 || (unlinkat(stage, "index", 0) != 0 && errno != ENOENT) || fsync(stage) != 0) fail_sync("remove");
  remove_tree(AT_FDCWD, name);
}
