/* Runs crun with workarounds for its differences from runc. Called through a link named `crun`, which must not be in the PATH. */
#define _GNU_SOURCE
#include "wrappers.h"
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

static int has_word(char **argv, const char *word) {
  for (; *argv != NULL; argv++)
    if (strcmp(*argv, word) == 0) return 1;
  return 0;
}

/* crun refuses to create a container on a cgroup v1 host that also has controllers in a v2 hierarchy. Containers do not use that
 * hierarchy, so it is unmounted in a mount namespace that ends with this process. */
static int hide_unified(void) {
  char controllers[8];
  if (read_text("/sys/fs/cgroup/unified/cgroup.controllers", controllers, sizeof controllers) <= 1) return 1;
  /* The mount must be private first, or the host would lose the hierarchy too. */
  return unshare(CLONE_NEWNS) == 0 && mount("", "/sys/fs/cgroup", NULL, MS_PRIVATE, NULL) == 0 &&
         (umount2("/sys/fs/cgroup/unified", MNT_DETACH) == 0 || errno == EINVAL);
}

/* crun 1.8 treats an OOM score of 0 as unset and ignores the score of an exec, so the process would inherit the protection of its
 * shim. `process` is the JSON of an exec, or empty. */
static void set_oom_score(const char *process) {
  static const char key[] = ",\"oomScoreAdj\":";
  const char *found = strstr(process, key);
  int file = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);
  if (file < 0) return;
  /* If the kernel refuses, the inherited score is the lowest one available. */
  dprintf(file, "%d", found == NULL ? 0 : atoi(found + sizeof key - 1));
  close(file);
}

/* Opens a null device on a tmpfs that is mounted nowhere. Its path still reads /dev/null. Returns -1 before Linux 5.2. */
static int open_private_null(void) {
  enum { CLOSE_ON_EXEC = 1, CREATE = 6 }; /* FSOPEN_CLOEXEC, FSMOUNT_CLOEXEC and FSCONFIG_CMD_CREATE */
  int null = -1, root = -1, context = (int)syscall(SYS_fsopen, "tmpfs", CLOSE_ON_EXEC);
  if (context < 0) return -1;
  if (syscall(SYS_fsconfig, context, CREATE, NULL, NULL, 0) == 0) root = (int)syscall(SYS_fsmount, context, CLOSE_ON_EXEC, 0);
  close(context);
  if (root < 0) return -1;
  if (mkdirat(root, "dev", 0755) == 0 && mknodat(root, "dev/null", S_IFCHR, makedev(1, 3)) == 0 &&
      fchmodat(root, "dev/null", 0666, 0) == 0)
    null = openat(root, "dev/null", O_RDWR | O_CLOEXEC);
  close(root);
  return null;
}

/* crun 1.8 gives the standard streams of an exec to its user. For an unattached stream, that would be the host's /dev/null. */
static void protect_null(const char *process) {
  int null = -1;
  if (strstr(process, "\"user\":{\"uid\":0,\"gid\":0") != NULL) return;
  for (int fd = 0; fd < 3; fd++) {
    struct stat stream;
    if (fstat(fd, &stream) != 0 || !S_ISCHR(stream.st_mode) || stream.st_rdev != makedev(1, 3)) continue;
    if (null < 0 && (null = open_private_null()) < 0) return;
    dup2(null, fd);
  }
}

int crun_main(int argc, char **argv) {
  (void)argc;
  static char process[1 << 22];
  const char *process_path = option(argv, "--process");
  int creates = has_word(argv, "create") || has_word(argv, "run"), execs = has_word(argv, "exec");
  int tested = open_tested_crun(argv[0]);
  if (tested >= 0 && start_without_crun(argv)) return 0;
  if (creates && !hide_unified()) return perror("crun: cannot hide the cgroup v2 hierarchy"), 127;
  if (execs && process_path != NULL) read_text(process_path, process, sizeof process);
  if (creates || execs) set_oom_score(process);
  if (execs) protect_null(process);
  argv[0] = "crun";
  if (tested >= 0) exec_sealed_copy(tested, argv);
  execvp(argv[0], argv);
  return perror("crun"), 127;
}
