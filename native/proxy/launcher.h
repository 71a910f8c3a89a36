#define _GNU_SOURCE
#include <sys/types.h>

struct sandbox {
  /* Path of the network namespace that the program runs in. */
  const char *netns;
  /* An empty directory, on which the program's root file system is assembled. */
  const char *root;
  /* A read-only and a writable directory, which have the same paths inside the sandbox. */
  const char *config;
  const char *sockets;
  /* The user ID and group ID. */
  uid_t id;
};

/* Prints `what` and errno's message to the standard error, and exits. */
_Noreturn void proxy_fail(const char *what);

/* Confines the calling process, which must have its own mount namespace. Exits on failure. */
void enter_sandbox(const struct sandbox *sandbox);
