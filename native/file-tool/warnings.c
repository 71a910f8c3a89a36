/* Collects what a successful backup or restore could not reproduce, and summarizes it in a bounded number of bytes. */
#include "tool.h"

enum { MAX_PATHS = 5, MAX_PATH_BYTES = 90 };

static struct { const char *text; unsigned long long count; char paths[MAX_PATHS][MAX_PATH_BYTES + 8]; } warnings[] = {
  [WARN_CHANGED] = {.text = "files changed during the backup"},
  [WARN_SHRANK] = {.text = "files shrank while they were read, and were padded with zeros"},
  [WARN_SOCKET] = {.text = "sockets are not backed up"},
  [WARN_ATTRIBUTE] = {.text = "files have extended attributes that are not backed up"},
  [WARN_FLAG] = {.text = "files have an immutable or append-only flag that is not backed up"},
  [WARN_NOT_RESTORED] = {.text = "extended attributes or ACLs were rejected by the file system"},
};

void add_warning(enum warning kind, const char *path) {
  unsigned long long at = warnings[kind].count++;
  if (at >= MAX_PATHS) return;
  size_t length = strlen(path), cut = length > MAX_PATH_BYTES ? length - MAX_PATH_BYTES : 0;
  char *text = warnings[kind].paths[at];
  snprintf(text, sizeof warnings[kind].paths[at], "%s%.*s", cut > 0 ? "..." : "/", MAX_PATH_BYTES, path + cut);
  for (; *text != 0; text++) if ((unsigned char)*text < ' ') *text = '?';
}

void print_warnings(void) {
  for (size_t kind = 0; kind < sizeof warnings / sizeof *warnings; kind++) {
    unsigned long long count = warnings[kind].count;
    if (count == 0) continue;
    fprintf(stderr, "%s (%llu): ", warnings[kind].text, count);
    for (size_t i = 0; i < count && i < MAX_PATHS; i++) fprintf(stderr, "%s%s", i == 0 ? "" : ", ", warnings[kind].paths[i]);
    fputs(count > MAX_PATHS ? ", ...\n" : "\n", stderr);
  }
}
