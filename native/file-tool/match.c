/* Matches file names against patterns. The syntax is that of Go's path.Match, plus `**` for any number of directories
 * as in .dockerignore. */
#include "tool.h"

/* Matches a character class that starts after its `[`. Returns the rest of the pattern, or NULL if the class is not
 * closed. */
static const char *in_class(const char *pattern, char c, bool *matches) {
  bool is_negated = *pattern == '^' || *pattern == '!', found = false;
  const char *at = pattern + is_negated;
  for (bool first = true; *at != 0 && (*at != ']' || first); first = false) {
    if (*at == '\\' && at[1] != 0) at++;
    char low = *at++, high = low;
    if (*at == '-' && at[1] != 0 && at[1] != ']') {
      at++;
      if (*at == '\\' && at[1] != 0) at++;
      high = *at++;
    }
    if ((unsigned char)low <= (unsigned char)c && (unsigned char)c <= (unsigned char)high) found = true;
  }
  *matches = found != is_negated && c != '/' && c != 0;
  return *at == 0 ? NULL : at + 1;
}

/* TO_SLASH and TO_END mean that a star failed after scanning to a slash or to the end. An earlier star could not get
 * further, so it is not retried. */
enum outcome { NO, YES, TO_SLASH, TO_END };

static enum outcome match(const char *pattern, const char *path) {
  for (; *pattern != 0; pattern++, path++) {
    if (pattern[0] == '*' && pattern[1] == '*') {
      while (*pattern == '*') pattern++;
      if (*pattern == 0) return YES;
      bool whole = *pattern == '/';
      for (const char *at = path;; at++) {
        enum outcome rest = match(pattern + whole, at);
        if (rest == YES || rest == TO_END) return rest;
        if (whole) at = strchrnul(at, '/');
        if (*at == 0) return TO_END;
      }
    }
    if (*pattern == '*') {
      for (const char *at = path;; at++) {
        enum outcome rest = match(pattern + 1, at);
        if (rest != NO) return rest;
        if (*at == 0) return TO_END;
        if (*at == '/') return TO_SLASH;
      }
    }
    if (*pattern == '[') {
      bool found;
      const char *end = in_class(pattern + 1, *path, &found);
      if (end == NULL || !found) return NO;
      pattern = end - 1;
      continue;
    }
    if (*pattern == '?') {
      if (*path == 0 || *path == '/') return NO;
      continue;
    }
    if (*pattern == '\\' && pattern[1] != 0) pattern++;
    if (*pattern != *path) return NO;
  }
  return *path == 0 ? YES : NO;
}

bool matches(const char *pattern, const char *path) {
  return match(pattern, path) == YES;
}

void add_pattern(struct patterns *all, const char *text) {
  bool takes_back = *text == '!';
  all->list = realloc(all->list, (all->count + 1) * sizeof *all->list);
  if (all->list == NULL) fail(FAILED, "out of memory");
  all->list[all->count++] = (struct pattern){strdup(text + takes_back), takes_back};
  all->has_exceptions |= takes_back;
}

/* Reports whether a path is excluded. The last pattern that matches the path or one of its parent directories decides. */
bool is_excluded(const struct patterns *all, const char *path) {
  char part[PATH_LIMIT];
  for (size_t i = all->count; i-- > 0;) {
    const struct pattern *one = all->list + i;
    if (matches(one->text, path)) return !one->takes_back;
    for (const char *slash = strchr(path, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
      memcpy(part, path, (size_t)(slash - path));
      part[slash - path] = 0;
      if (matches(one->text, part)) return !one->takes_back;
    }
  }
  return false;
}
