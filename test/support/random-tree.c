/* Generates and describes file trees for the tests of volume backups. It shares no code with the file tool.
 *   generate DIRECTORY SEED   Fills the directory. With an even seed, some paths are longer than PATH_MAX.
 *   describe DIRECTORY        Prints one line for each entry, with its content's hash and all its metadata. */
#define _GNU_SOURCE
#include <dirent.h>
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

#define PICK(type, ...) ((type[]){__VA_ARGS__}[below(sizeof (type[]){__VA_ARGS__} / sizeof(type))])
#define MUST(call) do { if ((call) < 0) err(1, "line %d", __LINE__); } while (0)

enum { MAX_FILES = 1000 };

static uint64_t state;
/* Descriptors of the entries that can get further names, and how many directories are still to be nested. */
static int linkable[MAX_FILES], linkable_count, nesting_left;

static uint64_t below(uint64_t limit) {
  uint64_t z = state += 0x9e3779b97f4a7c15;
  z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9;
  z = (z ^ z >> 27) * 0x94d049bb133111eb;
  return (z ^ z >> 31) % limit;
}

/* Fills `text` with bytes other than zero and `except`. */
static char *random_text(char *text, size_t length, char except) {
  for (size_t i = 0; i < length; i++) do text[i] = (char)(1 + below(255)); while (text[i] == except);
  text[length] = 0;
  return text;
}

static void set_attribute(const char *name, const char *key, const void *value, size_t bytes) {
  /* On ext4, all attributes of a file must fit into one block. */
  if (lsetxattr(name, key, value, bytes, 0) != 0 && errno != ENOSPC) err(1, "attribute %s", key);
}

static void set_acl(const char *name, const char *key) {
  struct { uint32_t version; struct { uint16_t tag, permissions; uint32_t id; } entries[6]; } acl = {2, {{0}}};
  for (int i = 0; i < 6; i++) {
    acl.entries[i].tag = (uint16_t)(1 << i);
    acl.entries[i].permissions = (uint16_t)below(8);
    acl.entries[i].id = i == 1 || i == 3 ? (uint32_t)below(100000) : UINT32_MAX;
  }
  set_attribute(name, key, &acl, sizeof acl);
}

static void set_metadata(const char *name, mode_t type) {
  char key[256], value[601];
  MUST(lchown(name, PICK(uid_t, 0, 70, 2097151, 2097152, 4294967294), PICK(gid_t, 0, 71, 3000000000)));
  if (type != S_IFLNK) MUST(chmod(name, (mode_t)below(010000)));
  if (type != S_IFLNK && below(3) == 0) set_acl(name, "system.posix_acl_access");
  if (type == S_IFDIR && below(2) == 0) set_acl(name, "system.posix_acl_default");
  if (type == S_IFREG && below(3) == 0) set_attribute(name, "security.capability", (uint32_t[]){0x02000001, 1u << below(32), 0, 0, 0}, 20);
  for (int left = (int)below(4); left > 0; left--) {
    const char *space = (type == S_IFREG || type == S_IFDIR) && below(3) > 0 ? "user" : "trusted";
    sprintf(key, "%s.%s", space, PICK(const char *, "a=b", "=", "%3D", "%25=%", "100%", "a\nb c", random_text(value, 1 + below(247), 0)));
    size_t bytes = PICK(size_t, 0, 1, 70, 600);
    for (size_t i = 0; i < bytes; i++) value[i] = PICK(char, 0, '\n', '=', (char)below(256));
    set_attribute(name, key, value, bytes);
  }
  struct timespec time = {PICK(time_t, 0, -1, -2000000000, 1700000000, 8589934591, 8589934592), PICK(long, 0, 1, 999999999, (long)below(1000000000))};
  MUST(utimensat(AT_FDCWD, name, (struct timespec[]){time, time}, AT_SYMLINK_NOFOLLOW));
}

static void write_file(const char *name) {
  static char data[70001];
  int file = open(name, O_WRONLY | O_CREAT | O_EXCL, 0600);
  off_t size = PICK(off_t, 0, 1, 511, 512, 513, 4096, 70000, 1 << 20, 300 << 20, (9LL << 30) + 1);
  MUST(ftruncate(file, size));
  for (int left = (int)below(4); left > 0 && size > 0; left--) {
    off_t bytes = 1 + (off_t)below(size < 70000 ? size : 70000);
    MUST(pwrite(file, random_text(data, bytes, 0), bytes, PICK(off_t, 0, size - bytes, (off_t)below(size - bytes + 1))));
  }
  close(file);
}

static void fill(int depth);

static void create_directory(const char *name, int depth) {
  MUST(mkdir(name, 0700));
  MUST(chdir(name));
  fill(depth + 1);
  MUST(chdir(".."));
}

static void create_entry(const char *name, mode_t type, int depth) {
  char text[4096];
  if (type == S_IFDIR) create_directory(name, depth);
  else if (type == S_IFREG) write_file(name);
  else if (type == S_IFLNK) MUST(symlink(PICK(const char *, "/", "..", random_text(text, PICK(size_t, 1, 100, 101, 4095), 0)), name));
  else MUST(mknod(name, type | 0600, makedev(below(4096), below(1 << 20))));
  set_metadata(name, type);
  if (type != S_IFDIR && linkable_count < MAX_FILES) MUST(linkable[linkable_count++] = open(name, O_PATH | O_NOFOLLOW));
}

/* Fills the working directory. Its own metadata is set afterwards, so its entries inherit no ACL. */
static void fill(int depth) {
  char text[256];
  struct stat s;
  if (nesting_left-- > 0) create_entry(random_text(text, 200 + below(56), '/'), S_IFDIR, depth);
  for (int left = depth == 0 ? 25 : (int)below(4); left > 0; left--) {
    random_text(text, PICK(size_t, 1, 5, 94, 95, 96, 255), '/');
    const char *name = below(4) > 0 ? text : PICK(const char *, "data", "-f", " ", ".wh.a", "a\n9 path=b", "dev", "index");
    if (lstat(name, &s) == 0) continue;
    if (linkable_count > 0 && below(6) == 0) MUST(linkat(linkable[below(linkable_count)], "", AT_FDCWD, name, AT_EMPTY_PATH));
    else create_entry(name, PICK(mode_t, S_IFREG, S_IFREG, S_IFREG, S_IFDIR, S_IFDIR, S_IFLNK, S_IFIFO, S_IFCHR, S_IFBLK, S_IFSOCK), depth);
  }
}

static void print_hex(const char *label, const char *data, size_t bytes) {
  printf(" %s", label);
  for (size_t i = 0; i < bytes; i++) printf("%02x", (unsigned char)data[i]);
}

/* Hashes the bytes that are not zero with their offsets, so that a hole equals stored zeros. */
static void print_content(const char *name, const struct stat *s) {
  static unsigned char block[4096];
  uint64_t hash = 0;
  int file = open(name, O_RDONLY);
  MUST(file);
  for (off_t at = 0; (at = lseek(file, at, SEEK_DATA)) >= 0;) {
    ssize_t bytes = pread(file, block, sizeof block, at);
    MUST(bytes);
    for (ssize_t i = 0; i < bytes; i++, at++) if (block[i] != 0) hash = (hash ^ ((uint64_t)at << 8 | block[i])) * 0x100000001b3;
  }
  close(file);
  printf(" size=%lld hash=%llx%s", (long long)s->st_size, (unsigned long long)hash, s->st_blocks > 1 << 13 ? " dense" : "");
}

static int by_text(const void *left, const void *right) {
  return strcmp(*(char *const *)left, *(char *const *)right);
}

static void print_attributes(const char *name) {
  static char list[1 << 16], value[1 << 16], *keys[1 << 12];
  size_t count = 0;
  ssize_t all = llistxattr(name, list, sizeof list);
  MUST(all);
  for (char *key = list; key < list + all; key += strlen(key) + 1) if (strcmp(key, "security.selinux") != 0) keys[count++] = key;
  qsort(keys, count, sizeof *keys, by_text);
  for (size_t i = 0; i < count; i++) {
    ssize_t bytes = lgetxattr(name, keys[i], value, sizeof value);
    MUST(bytes);
    print_hex("key=", keys[i], strlen(keys[i]));
    print_hex("value=", value, (size_t)bytes);
  }
}

static void describe(const char *name, int depth) {
  static ino_t inodes[MAX_FILES];
  static int inode_count;
  static char target[4096];
  struct stat s;
  MUST(lstat(name, &s));
  printf("%s depth=%d", S_ISSOCK(s.st_mode) ? "socket" : "entry", depth);
  print_hex("name=", name, strlen(name));
  printf(" mode=%o owner=%u:%u device=%llx mtime=%lld+%ld", s.st_mode, s.st_uid, s.st_gid, (unsigned long long)s.st_rdev, (long long)s.st_mtim.tv_sec, s.st_mtim.tv_nsec);
  if (S_ISREG(s.st_mode)) print_content(name, &s);
  if (S_ISLNK(s.st_mode)) print_hex("target=", target, (size_t)readlink(name, target, sizeof target));
  if (s.st_nlink > 1 && !S_ISDIR(s.st_mode) && !S_ISSOCK(s.st_mode)) {
    int group = 0;
    while (group < inode_count && inodes[group] != s.st_ino) group++;
    if (group == inode_count && inode_count < MAX_FILES) inodes[inode_count++] = s.st_ino;
    printf(" links=%d group=%d", (int)s.st_nlink, group);
  }
  print_attributes(name);
  putchar('\n');
  if (!S_ISDIR(s.st_mode)) return;
  struct dirent **names;
  MUST(chdir(name));
  int count = scandir(".", &names, NULL, alphasort);
  MUST(count);
  for (int i = 0; i < count; i++)
    if (strcmp(names[i]->d_name, ".") != 0 && strcmp(names[i]->d_name, "..") != 0) describe(names[i]->d_name, depth + 1);
  MUST(chdir(".."));
}

int main(int argc, char **argv) {
  if (argc < 3) return 2;
  MUST(chdir(argv[2]));
  if (strcmp(argv[1], "describe") == 0) describe(".", 0);
  else {
    state = strtoull(argv[3], NULL, 10);
    nesting_left = state % 2 == 0 ? 21 + (int)below(25) : 0;
    fill(0);
    set_metadata(".", S_IFDIR);
  }
  return 0;
}
