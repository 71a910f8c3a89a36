/* Finds the files in a tree that describe installed software. These are files that match given patterns, and the build
 * info of Go binaries. */
#include "tool.h"
#include <elf.h>

enum { MOST_DEPTH = 512, MOST_SECTIONS = 4096, MOST_NOTE = 1 << 20 };

static struct patterns wanted;
static char path[PATH_LIMIT];
static long long most_bytes;

/* Writes a record header, which is KIND PATH, a zero byte, SIZE and a zero byte. The content follows unless the file is
 * too large. */
static void begin(char kind, long long size) {
  char text[32];
  put(&kind, 1);
  put(path, strlen(path) + 1);
  put(text, (size_t)snprintf(text, sizeof text, "%lld", size) + 1);
}

static void write_whole(int file, long long size) {
  static const char zeros[4096];
  begin('f', size);
  if (size > most_bytes) return;
  while (size > 0) {
    size_t got = put_from(file, (size_t)size, path);
    if (got == 0) put(zeros, got = size < (long long)sizeof zeros ? (size_t)size : sizeof zeros);
    size -= (long long)got;
  }
}

static bool read_at(int file, void *to, size_t bytes, unsigned long long at) {
  return at < 1ULL << 62 && pread(file, to, bytes, (off_t)at) == (ssize_t)bytes;
}

/* Writes the `.go.buildinfo` section of a 64-bit little-endian ELF binary. Malformed files are skipped. */
static void write_go_note(int file) {
  static char note[MOST_NOTE];
  Elf64_Ehdr head;
  Elf64_Shdr names, section;
  char name[sizeof ".go.buildinfo"];
  if (!read_at(file, &head, sizeof head, 0) || memcmp(head.e_ident, ELFMAG, SELFMAG) != 0) return;
  if (head.e_ident[EI_CLASS] != ELFCLASS64 || head.e_ident[EI_DATA] != ELFDATA2LSB) return;
  if (head.e_shentsize != sizeof section || head.e_shnum > MOST_SECTIONS || head.e_shstrndx >= head.e_shnum) return;
  if (!read_at(file, &names, sizeof names, head.e_shoff + (unsigned long long)head.e_shstrndx * sizeof names)) return;
  for (unsigned i = 0; i < head.e_shnum; i++) {
    if (!read_at(file, &section, sizeof section, head.e_shoff + (unsigned long long)i * sizeof section)) return;
    if (!read_at(file, name, sizeof name, names.sh_offset + section.sh_name)) continue;
    if (memcmp(name, ".go.buildinfo", sizeof name) != 0) continue;
    if (section.sh_size > sizeof note || !read_at(file, note, section.sh_size, section.sh_offset)) return;
    begin('g', (long long)section.sh_size);
    put(note, section.sh_size);
    return;
  }
}

static bool is_wanted(void) {
  for (size_t i = 0; i < wanted.count; i++) if (matches(wanted.list[i].text, path)) return true;
  return false;
}

static void look_in(int folder, size_t length, int depth) {
  struct dirent **names;
  int count = list_folder(folder, &names);
  for (int i = 0; i < count; i++) {
    const char *name = names[i]->d_name;
    struct stat s;
    if (length + strlen(name) + 2 > sizeof path || fstatat(folder, name, &s, AT_SYMLINK_NOFOLLOW) != 0) continue;
    if (!S_ISDIR(s.st_mode) && !S_ISREG(s.st_mode)) continue;
    size_t end = length + (size_t)sprintf(path + length, "%s%s", length > 0 ? "/" : "", name);
    bool is_folder = S_ISDIR(s.st_mode), takes_all = !is_folder && is_wanted();
    if (is_folder ? depth == MOST_DEPTH : !takes_all && ((s.st_mode & 0111) == 0 || s.st_size < (off_t)sizeof(Elf64_Ehdr))) continue;
    int opened = openat(folder, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC | (is_folder ? O_DIRECTORY : 0));
    if (opened < 0) continue;
    if (is_folder) look_in(opened, end, depth + 1);
    else if (takes_all) write_whole(opened, s.st_size);
    else write_go_note(opened);
    close(opened);
  }
  free_list(names, count);
}

void find_files(const char *root, const char *most) {
  char *pattern = NULL;
  size_t room = 0;
  most_bytes = atoll(most);
  while (getdelim(&pattern, &room, 0, stdin) > 0) add_pattern(&wanted, pattern);
  enter(root);
  int top = open("/", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (top < 0) fail_at("/");
  look_in(top, 0, 0);
}
