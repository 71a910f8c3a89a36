/*
 * Fences the volumes whose lease has expired. It needs neither shoald nor containerd.
 *
 * Usage: shoal-watchdog LEASES [DEVICE]
 *
 * LEASES has one directory for each volume, with these files:
 *   deadline   written by shoald: the expiry, in milliseconds of /proc/uptime, which includes time in suspend
 *   target     written by shoald: the path at which the volume is published
 *   staging    written by shoald: the path at which the volume is staged
 *   users/ID   written by shoald: one file for each container that can use the volume
 *   armed      created here once the lease is monitored
 *   expired    created here at the expiry. A later deadline does not undo it.
 *   fenced     created here once no user is left and the volume is unmounted
 *
 * DEVICE is a watchdog device. It resets the host if this process stops, or if fencing takes too long.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include "programs.h"
#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <link.h>
#include <linux/watchdog.h>
#include <mntent.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#define TICK_US 200000
/* The sum of these two limits is below the 10 s that the leader allows after an expiry. */
#define FENCE_LIMIT_MS 4000
#define DEVICE_TIMEOUT_S 5
#define CONTAINER_ID_LENGTH 64

static volatile sig_atomic_t stop_requested;

static void request_stop(int number) {
  (void)number;
  stop_requested = 1;
}

static bool read_text(int directory, const char *name, char *text, size_t size) {
  int file = openat(directory, name, O_RDONLY);
  if (file < 0) return false;
  ssize_t length = read(file, text, size - 1);
  close(file);
  if (length <= 0) return false;
  text[length] = '\0';
  return true;
}

static bool exists(int directory, const char *name) { return faccessat(directory, name, F_OK, 0) == 0; }

static void create_marker(int directory, const char *name) {
  int file = openat(directory, name, O_WRONLY | O_CREAT, 0600);
  if (file >= 0) close(file);
}

/* Without a clock, every lease counts as expired. */
static double uptime_ms(void) {
  char text[64];
  return read_text(AT_FDCWD, "/proc/uptime", text, sizeof text) ? strtod(text, NULL) * 1000 : 1e18;
}

/* Kills every process whose cgroup path contains the id of a user. Returns true if there was none. */
static bool kill_users(int lease) {
  DIR *users = fdopendir(openat(lease, "users", O_RDONLY | O_DIRECTORY));
  DIR *processes = opendir("/proc");
  bool none = users != NULL && processes != NULL;
  for (struct dirent *process; users && processes && (process = readdir(processes));) {
    char path[NAME_MAX + 16], cgroups[16384];
    pid_t pid = (pid_t)strtol(process->d_name, NULL, 10);
    snprintf(path, sizeof path, "%s/cgroup", process->d_name);
    if (pid <= 1 || !read_text(dirfd(processes), path, cgroups, sizeof cgroups)) continue;
    rewinddir(users);
    for (struct dirent *user; (user = readdir(users));) {
      if (strlen(user->d_name) != CONTAINER_ID_LENGTH || !strstr(cgroups, user->d_name)) continue;
      kill(pid, SIGKILL);
      /* A zombie has no mount namespace, and its parent might never reap it. */
      snprintf(path, sizeof path, "%s/ns/mnt", process->d_name);
      if (exists(dirfd(processes), path)) none = false;
    }
  }
  if (users) closedir(users);
  if (processes) closedir(processes);
  return none;
}

/* Flushes and unmounts everything at or below the path. Returns true if nothing was mounted there. */
static bool unmount_below(const char *path) {
  FILE *table = setmntent("/proc/self/mounts", "r");
  if (!table) return false;
  bool none = true;
  size_t length = strlen(path);
  for (struct mntent *entry; (entry = getmntent(table));) {
    const char *point = entry->mnt_dir;
    if (strncmp(point, path, length) != 0 || (point[length] != '\0' && point[length] != '/')) continue;
    none = false;
    /* Unmounting a bind mount of a device does not flush the device. */
    struct stat status;
    int device = stat(point, &status) == 0 && S_ISBLK(status.st_mode) ? open(point, O_RDONLY) : -1;
    if (device >= 0) {
      fsync(device);
      close(device);
    }
    umount2(point, UMOUNT_NOFOLLOW);
  }
  endmntent(table);
  return none;
}

/* Runs in its own process, because an unmount can block for as long as the storage is unreachable. */
static void fence(int lease) {
  char target[PATH_MAX], staging[PATH_MAX];
  while (exists(lease, "deadline") && read_text(lease, "target", target, sizeof target) &&
         read_text(lease, "staging", staging, sizeof staging)) {
    if (kill_users(lease) && unmount_below(target) && unmount_below(staging)) {
      /* A container that starts late must fail, instead of writing to the empty mount point. */
      rmdir(target);
      if (kill_users(lease)) {
        create_marker(lease, "fenced");
        return;
      }
    }
    usleep(TICK_US / 4);
  }
}

/* Starts to fence the volume if its lease has expired. Returns false if fencing is overdue. */
static bool check_lease(int lease, const char *name, int device) {
  char text[64];
  if (!read_text(lease, "deadline", text, sizeof text) || exists(lease, "fenced")) return true;
  double late_ms = uptime_ms() - strtod(text, NULL);
  if (late_ms < 0 && !exists(lease, "expired")) {
    create_marker(lease, "armed");
    return true;
  }
  create_marker(lease, "expired");
  /* The child inherits the lock, so each volume has one child at a time. */
  if (flock(lease, LOCK_EX | LOCK_NB) == 0 && fork() == 0) {
    if (device >= 0) close(device);
    fprintf(stderr, "shoal-watchdog: the lease of volume %s has expired: killing its containers\n", name);
    fence(lease);
    _exit(0);
  }
  return late_ms < FENCE_LIMIT_MS;
}

/* Writes the magic character, which stops the device's timer when the device is closed. */
static void close_device(int device) {
  if (write(device, "V", 1) != 1) perror("shoal-watchdog: cannot stop the watchdog device");
  close(device);
}

static int open_device(const char *path) {
  struct stat status;
  int device = open(path, O_WRONLY);
  if (device < 0 || fstat(device, &status) != 0) {
    perror("shoal-watchdog: cannot open the watchdog device");
    exit(1);
  }
  int seconds = DEVICE_TIMEOUT_S;
  if (S_ISCHR(status.st_mode) && (ioctl(device, WDIOC_SETTIMEOUT, &seconds) != 0 || seconds > DEVICE_TIMEOUT_S)) {
    fprintf(stderr, "shoal-watchdog: %s does not support a timeout of %d seconds\n", path, DEVICE_TIMEOUT_S);
    close_device(device);
    exit(1);
  }
  return device;
}

/* Loads and locks the pages that the binary's file backs. */
static int lock_segments(struct dl_phdr_info *binary, size_t size, void *unused) {
  (void)size;
  (void)unused;
  for (const ElfW(Phdr) *segment = binary->dlpi_phdr; segment < binary->dlpi_phdr + binary->dlpi_phnum; segment++)
    if (segment->p_type == PT_LOAD) mlock((void *)(binary->dlpi_addr + segment->p_vaddr), segment->p_filesz);
  return 0;
}

/* Protects this process from the OOM killer and from swapping, where that is permitted. */
static void stay_resident(void) {
  FILE *score = fopen("/proc/self/oom_score_adj", "w");
  if (score) {
    fputs("-1000", score);
    fclose(score);
  }
  /* The code is loaded now. Other pages are locked on first use, because most are buffers of the binary's other programs. */
  mlockall(MCL_CURRENT | MCL_ONFAULT);
  dl_iterate_phdr(lock_segments, NULL);
}

int watchdog_main(int count, char **arguments) {
  if (count < 2 || count > 3) {
    fputs("usage: shoal-watchdog LEASES [DEVICE]\n", stderr);
    return 2;
  }
  DIR *leases = opendir(arguments[1]);
  if (!leases) {
    perror("shoal-watchdog: cannot open the directory of leases");
    return 1;
  }
  signal(SIGCHLD, SIG_IGN);
  signal(SIGPIPE, SIG_IGN);
  signal(SIGTERM, request_stop);
  stay_resident();
  int device = count == 3 ? open_device(arguments[2]) : -1;
  for (;; usleep(TICK_US)) {
    bool safe = true, needed = false;
    rewinddir(leases);
    for (struct dirent *entry; (entry = readdir(leases));) {
      int lease = entry->d_name[0] == '.' ? -1 : openat(dirfd(leases), entry->d_name, O_RDONLY | O_DIRECTORY);
      if (lease < 0) continue;
      if (!check_lease(lease, entry->d_name, device)) safe = false;
      if (exists(lease, "deadline") && !exists(lease, "fenced")) needed = true;
      close(lease);
    }
    /* SIGTERM takes effect only when no volume depends on this process. */
    if (stop_requested && !needed) break;
    if (device >= 0 && safe && write(device, ".", 1) != 1) perror("shoal-watchdog: cannot write to the watchdog device");
  }
  if (device >= 0) close_device(device);
  closedir(leases);
  return 0;
}
