/* The multi-call binary. It runs the program that the last component of argv[0] names. */
#include "programs.h"
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

/* Running containers and the kernel refer to these names, so a name must stay after it has been released. */
static const struct { const char *name; program_main *run; } programs[] = {
  /* build.sh reads the names that start with "shoal-" from this table, and installs them. */
  {"shoal-address", address_main},
  {"shoal-datagram", datagram_main},
  {"shoal-drbd", drbd_main},
  {"shoal-files", file_tool_main},
  {"shoal-logger", logger_main},
  {"shoal-port-link", port_link_main},
  {"shoal-proxy", proxy_main},
  {"shoal-responder", responder_main},
  {"shoal-rule-watch", rule_watch_main},
  {"shoal-secret-env", secret_env_main},
  {"shoal-watchdog", watchdog_main},
  /* shoald creates links and mounts with these names. */
  {".shoal-secret-env", secret_env_main},
  {".shoal-self-test", self_test_main},
  {"containerd-shim-runc-v2", shim_main},
  {"crun", crun_main},
  {"drbd-handler", drbd_main},
  {"with-stdin", with_stdin_main},
};

/* The static buffers of all programs add up to several MiB, of which one program uses a small part. With transparent
 * huge pages, the first write to a buffer would allocate 2 MiB in every log helper. */
static void avoid_huge_pages(void) {
  extern char edata[], end[];
  const uintptr_t start = (uintptr_t)edata & -(uintptr_t)getpagesize();
  madvise((void *)start, (uintptr_t)end - start, MADV_NOHUGEPAGE);
}

int main(int argc, char **argv) {
  const char *path = argc > 0 ? argv[0] : "", *slash = strrchr(path, '/'), *name = slash == NULL ? path : slash + 1;
  avoid_huge_pages();
  for (size_t i = 0; i < sizeof programs / sizeof *programs; i++)
    if (strcmp(name, programs[i].name) == 0) return programs[i].run(argc, argv);
  fprintf(stderr, "shoal-native: unknown program \"%s\": run this binary under the name of one of its programs, such as shoal-logger\n", name);
  return 127;
}
