/* Limits the combined size of new directories with a project quota. XFS and ext4 support this when mounted with pquota
 * or prjquota. */
#include "tool.h"
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/quota.h>
#include <sys/syscall.h>

enum { PROJECT_QUOTA = 2, QUOTA_BLOCK = 1024 };
#ifndef SYS_quotactl_fd /* Linux 5.14 */
#define SYS_quotactl_fd 443
#endif

static void set_limit(int folder, unsigned project, unsigned long long bytes) {
  struct dqblk limit = {.dqb_bhardlimit = (bytes + QUOTA_BLOCK - 1) / QUOTA_BLOCK, .dqb_valid = QIF_BLIMITS};
  if (new_call(SYS_quotactl_fd, folder, QCMD((unsigned)Q_SETQUOTA, PROJECT_QUOTA), project, &limit) != 0)
    fail(REFUSED, "cannot set the project quota: %s", strerror(errno));
}

void limit_folders(const char *size, const char *number, int count, char **folders) {
  unsigned project = (unsigned)strtoul(number, NULL, 10);
  for (int i = 0; i < count; i++) {
    struct fsxattr attributes;
    int folder = open(folders[i], O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (folder < 0) fail_at(folders[i]);
    if (i == 0) set_limit(folder, project, strtoull(size, NULL, 10));
    if (ioctl(folder, FS_IOC_FSGETXATTR, &attributes) != 0) fail(REFUSED, "%s: %s", folders[i], strerror(errno));
    attributes.fsx_projid = project;
    attributes.fsx_xflags |= FS_XFLAG_PROJINHERIT;
    if (ioctl(folder, FS_IOC_FSSETXATTR, &attributes) != 0) fail(REFUSED, "%s: %s", folders[i], strerror(errno));
    close(folder);
  }
}
