/* Helpers for both ends of a volume copy. */
#include "sync.h"
#include <search.h>
#include <sys/xattr.h>
#include <time.h>

_Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "structures are sent as they are in memory");

enum { REPORT_INTERVAL_MS = 250 };

char sync_path[PATH_LIMIT];
const char *reported_path = sync_path;

static void reserve(struct buffer *to, size_t bytes) {
  if (to->used + bytes < to->size) return;
  to->size = (to->used + bytes) * 2 + 64;
  to->data = realloc(to->data, to->size);
  if (to->data == NULL) fail(FAILED, "out of memory");
}

void append(struct buffer *to, const void *data, size_t bytes) {
  reserve(to, bytes);
  if (bytes > 0) memcpy(to->data + to->used, data, bytes);
  to->used += bytes;
}

void append_string(struct buffer *to, const void *data, size_t bytes) {
  uint64_t length = bytes;
  append(to, &length, sizeof length);
  append(to, data, bytes);
}

void take(void *to, size_t bytes) {
  if (fread(to, 1, bytes, stdin) != bytes) fail(REFUSED, "the data from the other node is incomplete");
}

uint64_t take_number(void) {
  uint64_t number;
  take(&number, sizeof number);
  return number;
}

void take_string(struct buffer *to, size_t limit) {
  uint64_t length = take_number();
  if (length > limit) fail(REFUSED, "the data from the other node is invalid: a string is too long");
  to->used = 0;
  reserve(to, length);
  take(to->data, length);
  to->data[to->used = length] = 0;
}

size_t push_name(const char *name) {
  size_t length = strlen(sync_path);
  if (length + strlen(name) + 2 > PATH_LIMIT) fail(REFUSED, "%.100s...: the path is longer than %d bytes", sync_path, PATH_LIMIT);
  sprintf(sync_path + length, "%s%s", length == 0 ? "" : "/", name);
  return length;
}

void pop_name(size_t length) {
  sync_path[length] = 0;
}

void fail_sync(const char *action) {
  fail(errno == ENOSPC || errno == EDQUOT ? NO_SPACE : FAILED, "cannot %s /%.1000s: %s", action, reported_path, strerror(errno));
}

int open_subdirectory(int parent, const char *name) {
  return openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_NOATIME | O_CLOEXEC);
}

struct inode { dev_t device; ino_t number; char value[]; };

static int by_inode(const void *left, const void *right) {
  const struct inode *a = left, *b = right;
  if (a->device != b->device) return a->device < b->device ? -1 : 1;
  return a->number == b->number ? 0 : a->number < b->number ? -1 : 1;
}

const char *first_of_inode(const struct stat *s, const char *value) {
  static void *seen;
  struct inode *one = malloc(sizeof *one + strlen(value) + 1);
  if (one == NULL) fail(FAILED, "out of memory");
  one->device = s->st_dev;
  one->number = s->st_ino;
  strcpy(one->value, value);
  struct inode **found = tsearch(one, &seen, by_inode);
  if (found == NULL) fail(FAILED, "out of memory");
  if (*found == one) return NULL;
  free(one);
  return (*found)->value;
}

bool is_zeros(const void *data, size_t bytes) {
  const char *first = data;
  return bytes == 0 || (*first == 0 && memcmp(first, first + 1, bytes - 1) == 0);
}

/* NH, the universal hash of UMAC, on 64-bit words. For a random key, two different blocks of the same length collide with a
 * probability of at most 2^-64, whatever their content. Containers cannot read the key. */
static void hash_block(const uint64_t *data, size_t bytes, const uint64_t *key, struct digest *digest) {
  __extension__ unsigned __int128 sum = 0, factor;
  for (size_t i = 0; i * 8 < bytes; i += 2) {
    factor = data[i] + key[i];
    sum += factor * (data[i + 1] + key[i + 1]);
  }
  digest->low = (uint64_t)sum;
  digest->high = (uint64_t)(sum >> 64);
}

/* Advances the reader past a hole. Returns false if the rest of the file is a hole. */
static bool skip_hole(struct block_reader *reader) {
  off_t start = lseek(reader->file, (off_t)(reader->block * SYNC_BLOCK), SEEK_DATA);
  if (start < 0 && errno == ENXIO) return false;
  off_t end = start < 0 ? -1 : lseek(reader->file, start, SEEK_HOLE);
  if (start >= 0) reader->block = (uint64_t)start / SYNC_BLOCK;
  reader->data_end = end < 0 ? reader->size : (uint64_t)end;
  return reader->block * SYNC_BLOCK < reader->size;
}

size_t next_block(struct block_reader *reader, uint64_t *data, struct digest *digest) {
  while (reader->block * SYNC_BLOCK < reader->size) {
    if (reader->block * SYNC_BLOCK >= reader->data_end && !skip_hole(reader)) break;
    digest->block = reader->block++;
    uint64_t offset = digest->block * SYNC_BLOCK;
    size_t length = reader->size - offset < SYNC_BLOCK ? reader->size - offset : SYNC_BLOCK, done = 0;
    while (done < length) {
      ssize_t n = pread(reader->file, (char *)data + done, length - done, (off_t)(offset + done));
      if (n < 0) fail_sync("read");
      if (n == 0) break;
      done += (size_t)n;
    }
    memset((char *)data + done, 0, (length + 15) / 16 * 16 - done);
    reader->on_progress();
    if (is_zeros(data, length)) continue;
    hash_block(data, length, reader->key, digest);
    return length;
  }
  return 0;
}

static int by_text(const void *left, const void *right) {
  return strcmp(*(char *const *)left, *(char *const *)right);
}

/* Reports whether the host derives an attribute from its policy or from an ACL, so that omitting it loses nothing. */
static bool is_derived(const char *attribute) {
  return strcmp(attribute, "security.selinux") == 0 || strncmp(attribute, "trusted.SGI_ACL_", 16) == 0;
}

void read_attributes(int file, const char *name, struct buffer *to) {
  static char names[1 << 16], value[1 << 16], *sorted[1 << 15];
  size_t count = 0;
  to->used = 0;
  ssize_t all = file >= 0 ? flistxattr(file, names, sizeof names) : llistxattr(name, names, sizeof names);
  if (all < 0 && errno != ENOTSUP && errno != ENOENT) fail_sync("list the attributes of");
  bool has_others = false;
  for (char *each = names; all > 0 && each < names + all; each += strlen(each) + 1) {
    if (is_derived(each)) continue;
    if (is_volume_attribute(each)) sorted[count++] = each;
    else has_others = true;
  }
  if (has_others) add_warning(WARN_ATTRIBUTE, reported_path);
  struct statx s;
  if (file >= 0 && statx(file, "", AT_EMPTY_PATH, 0, &s) == 0 && (s.stx_attributes & (STATX_ATTR_IMMUTABLE | STATX_ATTR_APPEND)) != 0)
    add_warning(WARN_FLAG, reported_path);
  qsort(sorted, count, sizeof *sorted, by_text);
  for (size_t i = 0; i < count; i++) {
    ssize_t bytes = file >= 0 ? fgetxattr(file, sorted[i], value, sizeof value) : lgetxattr(name, sorted[i], value, sizeof value);
    if (bytes < 0 && (errno == ENODATA || errno == ENOENT)) continue;
    if (bytes < 0) fail_sync("read the attributes of");
    append(to, sorted[i], strlen(sorted[i]) + 1);
    append_string(to, value, (size_t)bytes);
  }
}

bool is_report_due(void) {
  static int64_t last_ms;
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC_COARSE, &now);
  int64_t now_ms = now.tv_sec * 1000 + now.tv_nsec / 1000000;
  if (now_ms - last_ms < REPORT_INTERVAL_MS) return false;
  last_ms = now_ms;
  return true;
}

static uint64_t usage_of(int directory) {
  struct dirent **names;
  uint64_t bytes = 0;
  int count = list_folder(directory, &names);
  for (int i = 0; i < count; i++) {
    struct stat s;
    if (is_report_due() && write(1, " ", 1) != 1) exit(FAILED);
    if (fstatat(directory, names[i]->d_name, &s, AT_SYMLINK_NOFOLLOW) != 0) continue;
    if (!S_ISDIR(s.st_mode) && s.st_nlink > 1 && first_of_inode(&s, "") != NULL) continue;
    bytes += (uint64_t)s.st_blocks * 512;
    int below = S_ISDIR(s.st_mode) ? open_subdirectory(directory, names[i]->d_name) : -1;
    if (below < 0) continue;
    bytes += usage_of(below);
    close(below);
  }
  free_list(names, count);
  return bytes;
}

void print_usage(const char *volume) {
  enter(volume);
  printf("%llu\n", (unsigned long long)usage_of(open_subdirectory(AT_FDCWD, "/")));
}
