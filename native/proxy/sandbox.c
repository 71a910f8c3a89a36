/* Confines the proxy, which parses requests from the internet. */
#include "launcher.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

void proxy_fail(const char *what) {
  dprintf(STDERR_FILENO, "%s: %s\n", what, strerror(errno));
  _exit(1);
}

/* The paths that a dynamically linked program needs. Missing ones are skipped. */
static const char *const SYSTEM_PATHS[] = {"/usr", "/bin", "/sbin", "/lib", "/lib64", "/etc/ld.so.cache", "/dev/null", "/dev/urandom"};

/* Creates a file or directory below the working directory, with its parents. */
static void create_mount_point(const char *path, int is_directory) {
  char parent[PATH_MAX];
  for (const char *slash = strchr(path, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
    snprintf(parent, sizeof parent, "%.*s", (int)(slash - path), path);
    if (mkdir(parent, 0755) < 0 && errno != EEXIST) proxy_fail(parent);
  }
  if ((is_directory ? mkdir(path, 0755) : mknod(path, S_IFREG | 0644, 0)) < 0 && errno != EEXIST) proxy_fail(path);
}

/* Mounts an absolute path at the same place below the working directory. */
static void share(const char *path, unsigned long flags) {
  struct stat facts;
  if (stat(path, &facts) < 0) {
    if (errno == ENOENT) return;
    proxy_fail(path);
  }
  const char *inside = path + 1;
  create_mount_point(inside, S_ISDIR(facts.st_mode));
  if (mount(path, inside, NULL, MS_BIND | MS_REC, NULL) < 0 || mount(NULL, inside, NULL, MS_BIND | MS_REMOUNT | MS_NOSUID | flags, NULL) < 0)
    proxy_fail(path);
}

static void change_root(const struct sandbox *sandbox) {
  if (mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) < 0 || mount("tmpfs", sandbox->root, "tmpfs", MS_NOSUID | MS_NODEV, "mode=755,size=64k") < 0 ||
      chdir(sandbox->root) < 0)
    proxy_fail("cannot create the root file system");
  for (size_t i = 0; i < sizeof SYSTEM_PATHS / sizeof *SYSTEM_PATHS; i++) share(SYSTEM_PATHS[i], MS_RDONLY);
  share(sandbox->config, MS_NODEV | MS_NOEXEC | MS_RDONLY);
  share(sandbox->sockets, MS_NODEV | MS_NOEXEC);
  /* Detach the host's mounts, which would otherwise keep the file systems of removed containers busy. */
  if (syscall(SYS_pivot_root, ".", ".") < 0 || umount2(".", MNT_DETACH) < 0 || chdir(sandbox->config) < 0) proxy_fail("cannot change the root file system");
}

static void set_sysctl(const char *path, const char *value) {
  const int fd = open(path, O_WRONLY | O_CLOEXEC);
  if (fd < 0 || write(fd, value, strlen(value)) < 0) proxy_fail(path);
  close(fd);
}

static void enter_network(const char *path) {
  const int fd = open(path, O_RDONLY | O_CLOEXEC);
  if (fd < 0 || setns(fd, CLONE_NEWNET) < 0) proxy_fail(path);
  close(fd);
  /* All connections to a task come from one address, so source ports limit their rate. Probes and internal routes use the lower ones. */
  set_sysctl("/proc/sys/net/ipv4/ip_local_port_range", "1088 65535");
  set_sysctl("/proc/sys/net/ipv4/tcp_tw_reuse", "1");
  /* Give up on a lost host after 3 s, so that a request on an idle connection fails over. Clients are not affected,
   * because their sockets belong to the host's namespace. */
  set_sysctl("/proc/sys/net/ipv4/tcp_retries2", "3");
}

static void drop_privileges(uid_t id) {
  for (int capability = 0; prctl(PR_CAPBSET_READ, capability) >= 0; capability++)
    if (prctl(PR_CAPBSET_DROP, capability) < 0) proxy_fail("cannot drop the capabilities");
  if (setgroups(0, NULL) < 0 || setresgid(id, id, id) < 0 || setresuid(id, id, id) < 0) proxy_fail("cannot change the user");
  if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0) proxy_fail("cannot set no_new_privs");
}

void enter_sandbox(const struct sandbox *sandbox) {
  umask(022);
  enter_network(sandbox->netns);
  change_root(sandbox);
  drop_privileges(sandbox->id);
}
