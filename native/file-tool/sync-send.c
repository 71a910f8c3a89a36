/* The source of a volume copy. It compares the volume with the destination's index and prints the differences. */
#include "sync.h"
#include <limits.h>
#include <linux/magic.h>
#include <search.h>
#include <sys/vfs.h>
#include <time.h>

/* A wall clock that went back by more than this invalidates all stamps. */
enum { CLOCK_TOLERANCE_MS = 500 };

/* A file that the destination has. At most one file of the source takes it as its previous content. */
struct base { char *path; struct stamp stamp; struct digest *digests; uint64_t number; bool is_seen, is_stashed, is_taken; };

static struct index_header header;
static void *bases_by_path, *bases_by_inode;
static struct buffer record, digests;
static bool is_final_pass, has_reliable_ctime;
static dev_t root_device;
static int64_t settle_ms;

static int by_path(const void *left, const void *right) {
  return strcmp(((const struct base *)left)->path, ((const struct base *)right)->path);
}

static int by_inode(const void *left, const void *right) {
  const struct stamp *a = &((const struct base *)left)->stamp, *b = &((const struct base *)right)->stamp;
  if (a->device != b->device) return a->device < b->device ? -1 : 1;
  return a->inode == b->inode ? 0 : a->inode < b->inode ? -1 : 1;
}

static struct base *base_of_inode(uint64_t device, uint64_t inode) {
  struct base wanted = {.stamp = {.device = device, .inode = inode}}, **found = tfind(&wanted, &bases_by_inode, by_inode);
  return found == NULL ? NULL : *found;
}

static int64_t milliseconds(clockid_t clock) {
  struct timespec now;
  clock_gettime(clock, &now);
  return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void put_operation(char operation) { put(&operation, 1); }
static void put_number(uint64_t number) { put(&number, sizeof number); }

static void put_string(const void *data, size_t bytes) {
  put_number(bytes);
  put(data, bytes);
}

static void put_named(char operation, const char *name) {
  put_operation(operation);
  put_string(name, strlen(name));
}

static void put_index(const void *data, size_t bytes) {
  for (size_t done = 0; done < bytes; done += SYNC_BLOCK) {
    put_operation(OP_INDEX);
    put_string((const char *)data + done, bytes - done < SYNC_BLOCK ? bytes - done : SYNC_BLOCK);
  }
}

static void put_metadata(const struct stat *s, int file, const char *name) {
  static struct buffer attributes;
  struct metadata metadata = {
    s->st_mode, s->st_uid, s->st_gid, s->st_rdev,
    (uint64_t)s->st_atim.tv_sec, (uint64_t)s->st_atim.tv_nsec, (uint64_t)s->st_mtim.tv_sec, (uint64_t)s->st_mtim.tv_nsec,
  };
  read_attributes(file, name, &attributes);
  put(&metadata, sizeof metadata);
  put_string(attributes.data, attributes.used);
}

static void keep_alive(void) {
  if (!is_report_due()) return;
  put_operation(OP_ALIVE);
  flush();
}

/* Reads the destination's index. Stamps are unreliable if they are from another boot or the clock went back since. */
static void read_index(const char *boot_id) {
  static struct buffer path;
  take(&header, sizeof header);
  if (header.format != SYNC_FORMAT) fail(REFUSED, "the other node uses another format for volume copies: upgrade both nodes");
  int64_t offset_ms = milliseconds(CLOCK_REALTIME) - milliseconds(CLOCK_BOOTTIME);
  bool is_same_clock = memcmp(header.boot_id, boot_id, BOOT_ID_BYTES) == 0 && header.clock_offset_ms <= offset_ms + CLOCK_TOLERANCE_MS;
  memcpy(header.boot_id, boot_id, BOOT_ID_BYTES);
  header.clock_offset_ms = offset_ms;
  for (uint64_t number = 0; take_string(&path, PATH_LIMIT), path.used > 0; number++) {
    struct base *base = calloc(1, sizeof *base);
    if (base == NULL || (base->path = strdup(path.data)) == NULL) fail(FAILED, "out of memory");
    take(&base->stamp, sizeof base->stamp);
    base->number = number;
    if (!is_same_clock) base->stamp.is_reliable = false;
    /* The buffer grows with the input, so a wrong count cannot allocate memory. */
    struct buffer list = {0};
    for (uint64_t i = 0; i < base->stamp.digest_count; i++) {
      struct digest digest;
      take(&digest, sizeof digest);
      append(&list, &digest, sizeof digest);
    }
    base->digests = (struct digest *)(void *)list.data;
    if (tsearch(base, &bases_by_path, by_path) == NULL || tsearch(base, &bases_by_inode, by_inode) == NULL) fail(FAILED, "out of memory");
  }
}

/* Finds the files that were renamed, so that the destination keeps their content when it removes their old names. */
static void stash_renamed(int directory) {
  struct dirent **names;
  struct stat s;
  if (fstat(directory, &s) != 0) fail_sync("read");
  int count = list_folder(directory, &names);
  for (int i = 0; i < count; i++) {
    size_t length = push_name(names[i]->d_name);
    struct base *base = names[i]->d_type == DT_REG ? base_of_inode(s.st_dev, names[i]->d_ino) : NULL;
    if (base != NULL && !base->is_seen) {
      base->is_seen = true;
      base->is_stashed = strcmp(base->path, sync_path) != 0;
      if (base->is_stashed) {
        put_named(OP_STASH, base->path);
        put_number(base->number);
      }
    }
    int below = names[i]->d_type == DT_DIR ? open_subdirectory(directory, names[i]->d_name) : -1;
    if (below >= 0) {
      stash_renamed(below);
      close(below);
    }
    pop_name(length);
    keep_alive();
  }
  free_list(names, count);
}

/* Returns the destination's file that is the previous content of the current entry, or NULL. */
static struct base *find_base(const struct stat *s) {
  struct base *renamed = base_of_inode(s->st_dev, s->st_ino);
  if (renamed != NULL && renamed->is_stashed && !renamed->is_taken) return renamed;
  struct base wanted = {.path = sync_path}, **found = tfind(&wanted, &bases_by_path, by_path);
  return found == NULL || (*found)->is_stashed ? NULL : *found;
}

static struct stamp stamp_of(const struct stat *s) {
  return (struct stamp){
    s->st_dev, s->st_ino, (uint64_t)s->st_size,
    (uint64_t)s->st_ctim.tv_sec, (uint64_t)s->st_ctim.tv_nsec, (uint64_t)s->st_mtim.tv_sec, (uint64_t)s->st_mtim.tv_nsec, false, 0,
  };
}

static bool has_stamp(const struct stat *s, const struct stamp *stamp) {
  struct stamp now = stamp_of(s);
  return memcmp(&now, stamp, offsetof(struct stamp, is_reliable)) == 0;
}

static bool is_unchanged(const struct stat *s, const struct base *base) {
  return base != NULL && base->stamp.is_reliable && has_stamp(s, &base->stamp);
}

/* Reports whether every change to the file after this call gives it another ctime. Call it before reading the content. */
static bool make_stamp_reliable(int file, const struct stat *s) {
  if (is_final_pass || !has_reliable_ctime || s->st_dev != root_device) return false;
  /* A recent ctime can repeat within the timestamp granularity, and the write that set it can still be in progress. */
  if (s->st_ctim.tv_sec * 1000 + s->st_ctim.tv_nsec / 1000000 >= milliseconds(CLOCK_REALTIME_COARSE) - settle_ms) return false;
  /* A store to a dirty mapped page changes no timestamp. Writeback write-protects the page, so the next store does. */
  return sync_file_range(file, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER) == 0;
}

static void put_record(const struct stamp *stamp, const void *list) {
  record.used = 0;
  append_string(&record, sync_path, strlen(sync_path));
  append(&record, stamp, sizeof *stamp);
  append(&record, list, stamp->digest_count * sizeof(struct digest));
  put_index(record.data, record.used);
}

static uint64_t block_length(uint64_t size, uint64_t block) {
  uint64_t rest = size - block * SYNC_BLOCK;
  return rest < SYNC_BLOCK ? rest : SYNC_BLOCK;
}

/* Sends the blocks that differ from `base`, and collects the digests of the content that the destination then has. */
static void send_blocks(int file, uint64_t size, const struct base *base) {
  static uint64_t data[SYNC_BLOCK / 8];
  struct block_reader reader = {.file = file, .size = size, .key = header.key, .on_progress = keep_alive};
  uint64_t at = 0, count = base == NULL ? 0 : base->stamp.digest_count;
  digests.used = 0;
  for (;;) {
    struct digest digest;
    size_t length = next_block(&reader, data, &digest);
    uint64_t next = length > 0 ? digest.block : (size + SYNC_BLOCK - 1) / SYNC_BLOCK;
    for (; at < count && base->digests[at].block < next; at++) {
      put_operation(OP_ZERO);
      put_number(base->digests[at].block * SYNC_BLOCK);
      put_number(block_length(size, base->digests[at].block));
    }
    if (length == 0) return;
    append(&digests, &digest, sizeof digest);
    const struct digest *old = at < count && base->digests[at].block == next ? &base->digests[at++] : NULL;
    if (old != NULL && memcmp(old, &digest, sizeof digest) == 0 && block_length(base->stamp.size, next) == length) continue;
    put_operation(OP_WRITE);
    put_number(next * SYNC_BLOCK);
    put_string(data, length);
  }
}

static _Noreturn void fail_changed(void) {
  fail(FAILED, "/%.1000s changed during the final copy: stop the process that writes to the volume", sync_path);
}

static void require_same(int file, const struct stat *before) {
  struct stat after;
  struct stamp stamp = stamp_of(before);
  if (is_final_pass && (fstat(file, &after) != 0 || !has_stamp(&after, &stamp))) fail_changed();
}

/* Handles an entry that was removed or replaced after its directory was listed. The next pass copies its successor. */
static void send_vanished(const char *name) {
  if (is_final_pass) fail_changed();
  put_named(OP_REMOVE, name);
}

static bool has_vanished(void) {
  return errno == ENOENT || errno == ELOOP || errno == ENOTDIR || errno == ENXIO || errno == EINVAL || errno == EWOULDBLOCK;
}

/* Sends a hard link if the inode has already been sent under another name. */
static bool send_link(const char *name, const struct stat *s) {
  const char *first = s->st_nlink > 1 ? first_of_inode(s, sync_path) : NULL;
  if (first == NULL) return false;
  put_named(OP_LINK, name);
  put_string(first, strlen(first));
  return true;
}

static void send_open_file(int file, const char *name, const struct stat *s) {
  struct base *base = find_base(s);
  put_named(OP_FILE, name);
  put_number(base == NULL ? ORIGIN_NONE : base->is_stashed ? ORIGIN_STASH + base->number : ORIGIN_IN_PLACE);
  put_number((uint64_t)s->st_size);
  if (base != NULL) base->is_taken = true;
  if (is_unchanged(s, base)) put_record(&base->stamp, base->digests);
  else {
    struct stamp stamp = stamp_of(s);
    stamp.is_reliable = make_stamp_reliable(file, s);
    send_blocks(file, stamp.size, base);
    stamp.digest_count = digests.used / sizeof(struct digest);
    put_record(&stamp, digests.data);
  }
  put_operation(OP_CLOSE);
  put_metadata(s, file, NULL);
  require_same(file, s);
}

static void send_file(int parent, const char *name, struct stat *s) {
  const struct base *base = find_base(s);
  if (is_unchanged(s, base) && !base->is_stashed) {
    if (!send_link(name, s)) put_record(&base->stamp, base->digests);
    return;
  }
  int file = openat(parent, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOATIME | O_CLOEXEC);
  if (file < 0 && has_vanished()) return send_vanished(name);
  if (file < 0 || fstat(file, s) != 0) fail_sync("open");
  if (!S_ISREG(s->st_mode)) send_vanished(name);
  else if (!send_link(name, s)) send_open_file(file, name, s);
  close(file);
}

static void send_special(int parent, const char *name, const struct stat *s) {
  static char target[PATH_MAX];
  ssize_t bytes = S_ISLNK(s->st_mode) ? readlinkat(parent, name, target, sizeof target) : 0;
  if (bytes < 0 && has_vanished()) return send_vanished(name);
  if (bytes < 0 || fchdir(parent) != 0) fail_sync("read");
  if (send_link(name, s)) return;
  put_named(OP_SPECIAL, name);
  put_string(target, (size_t)bytes);
  put_metadata(s, -1, name);
}

static void send_directory(int parent, const char *name) {
  struct dirent **names;
  struct stat own, s;
  int directory = open_subdirectory(parent, name);
  if (directory < 0 && has_vanished()) return send_vanished(name);
  if (directory < 0 || fstat(directory, &own) != 0) fail_sync("open");
  int count = list_folder(directory, &names);
  put_named(OP_DIRECTORY, name);
  put_number((uint64_t)count);
  for (int i = 0; i < count; i++) put_string(names[i]->d_name, strlen(names[i]->d_name));
  for (int i = 0; i < count; i++) {
    const char *entry = names[i]->d_name;
    /* A directory that changes while it is listed can report a name twice. */
    if (i > 0 && strcmp(entry, names[i - 1]->d_name) == 0) continue;
    size_t length = push_name(entry);
    if (fstatat(directory, entry, &s, AT_SYMLINK_NOFOLLOW) != 0) {
      if (errno != ENOENT) fail_sync("read");
      send_vanished(entry);
    } else if (S_ISDIR(s.st_mode)) send_directory(directory, entry);
    else if (S_ISREG(s.st_mode)) send_file(directory, entry, &s);
    else send_special(directory, entry, &s);
    pop_name(length);
    keep_alive();
  }
  free_list(names, count);
  put_operation(OP_LEAVE);
  put_metadata(&own, directory, NULL);
  require_same(directory, &own);
  close(directory);
}

void sync_send(const char *volume, const char *subpath, bool is_final, const char *settle) {
  char boot_id[BOOT_ID_BYTES];
  struct statfs system;
  struct stat s;
  int boot = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
  if (boot < 0 || read(boot, boot_id, sizeof boot_id) != sizeof boot_id) fail(FAILED, "cannot read the boot ID: %s", strerror(errno));
  enter(volume);
  /* The subpath is resolved inside the volume, because containers can replace it with a symlink. */
  if (subpath != NULL && stat(subpath, &s) != 0 && errno == ENOENT) fail(NOT_FOUND, "%s: %s", subpath, strerror(errno));
  if (subpath != NULL) enter(subpath);
  int root = open_subdirectory(AT_FDCWD, "/");
  if (root < 0 || fstat(root, &s) != 0 || fstatfs(root, &system) != 0) fail_sync("open");
  is_final_pass = is_final;
  settle_ms = atoll(settle);
  root_device = s.st_dev;
  /* These file systems update the ctime at the first store to a clean mapped page. Others, such as tmpfs, do not. */
  unsigned type = (unsigned)system.f_type;
  has_reliable_ctime = type == EXT4_SUPER_MAGIC || type == XFS_SUPER_MAGIC || type == BTRFS_SUPER_MAGIC;
  read_index(boot_id);
  put_index(&header, sizeof header);
  if (bases_by_path != NULL) stash_renamed(root);
  send_directory(root, ".");
  put_index(&(uint64_t){0}, sizeof(uint64_t));
  put_operation(OP_END);
}
