/* Linked into the sanitized builds of the C programs, because they run with an empty environment. Exit code 97 identifies a
 * sanitizer report. Leak detection is off: it needs /proc, which the file tool's chroot lacks. The limit
 * for core dumps stays unchanged, because containers inherit it. */
__attribute__((visibility("default"))) const char *__asan_default_options(void) {
  return "exitcode=97:detect_leaks=0:disable_coredump=0";
}

__attribute__((visibility("default"))) const char *__ubsan_default_options(void) {
  return "exitcode=97:print_stacktrace=1";
}
