/* Parses file modes in chmod syntax, such as 0755 or u=rwX,go-w. */
#include "tool.h"

static mode_t bits_of(char who) {
  return who == 'u' ? 04700 : who == 'g' ? 02070 : who == 'o' ? 01007 : 07777;
}

mode_t changed_mode(const char *text, mode_t old) {
  char *end;
  unsigned long octal = strtoul(text, &end, 8);
  mode_t mode = old & 07777;
  if (*text != 0 && *end == 0) return (mode_t)octal & 07777;
  for (const char *at = text; *at != 0;) {
    mode_t who = 0;
    for (; strchr("ugoa", *at) != NULL && *at != 0; at++) who |= bits_of(*at);
    if (who == 0) who = 07777;
    if (*at == 0 || strchr("+-=", *at) == NULL) fail(REFUSED, "invalid chmod parameter: \"%s\"", text);
    while (*at != 0 && strchr("+-=", *at) != NULL) {
      char action = *at++;
      mode_t bits = 0;
      for (; *at != 0 && strchr("rwxXst", *at) != NULL; at++) {
        if (*at == 'r') bits |= 0444;
        if (*at == 'w') bits |= 0222;
        if (*at == 'x' || (*at == 'X' && (S_ISDIR(old) || (mode & 0111) != 0))) bits |= 0111;
        if (*at == 's') bits |= 06000;
        if (*at == 't') bits |= 01000;
      }
      if (action == '=') mode &= ~(who & 0777);
      if (action == '-') mode &= ~(bits & who);
      else mode |= bits & who;
    }
    if (*at == ',') at++;
    else if (*at != 0) fail(REFUSED, "invalid chmod parameter: \"%s\"", text);
  }
  return mode;
}
