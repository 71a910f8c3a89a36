/* Runs a command in a private mount namespace. Its mounts disappear with the last process that uses them, even after a
 * crash. */
#include "tool.h"
#include <sched.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/prctl.h>

static bool takes(char **list, const char *option) {
  char *at = strstr(*list, option);
  size_t length = strlen(option);
  return at != NULL && (at == *list || at[-1] == ',') && (at[length] == 0 || at[length] == ',');
}

/* Mounts FOLDER TYPE SOURCE OPTIONS TARGET. Paths in OPTIONS are relative to FOLDER, because the kernel limits the
 * options to one page. */
static void mount_one(char **m) {
  char *folder = m[0], *type = m[1], *source = m[2], *options = m[3], *target = m[4];
  if (chdir(folder) != 0) fail_at(folder);
  if (strcmp(type, "bind") != 0) {
    if (mount(source, target, type, 0, options) != 0) fail(FAILED, "cannot mount %s: %s", target, strerror(errno));
    return;
  }
  if (mount(source, target, NULL, MS_BIND | MS_REC, NULL) != 0) fail(FAILED, "cannot mount %s: %s", source, strerror(errno));
  if (takes(&options, "ro") && mount(NULL, target, NULL, MS_REMOUNT | MS_BIND | MS_RDONLY, NULL) != 0)
    fail(FAILED, "cannot mount %s read-only: %s", source, strerror(errno));
}

int with_mounts(int count, char **args) {
  int mounts = count > 0 ? atoi(args[0]) : -1, used = 1 + 5 * mounts;
  if (mounts < 0 || used >= count) fail(FAILED, "invalid arguments: see main.c for usage");
  /* Exit with the parent, because only the parent reads the output. */
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (unshare(CLONE_NEWNS) != 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0)
    fail(FAILED, "cannot create a private mount namespace: %s", strerror(errno));
  for (int i = 0; i < mounts; i++) mount_one(args + 1 + 5 * i);
  if (chdir("/") != 0) fail_at("/");
  return used;
}
