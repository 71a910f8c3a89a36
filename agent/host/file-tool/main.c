/* Reads and writes a container's files from inside its root, so that no symlink can escape it even while the container
 * modifies its files. Each invocation runs one command:
 *   stat ROOT PATH                 Prints MODE(octal) SIZE SECONDS NANOSECONDS TARGET and a zero byte.
 *   pack ROOT PATH NAME            Prints the same, followed by a tar stream whose first entry is named NAME.
 *   unpack ROOT PATH k|- UID:GID|- Extracts the tar stream on stdin. With k, directories and files never replace each other.
 *   export ROOT PID|0              Writes the root file system without submounts as a tar stream. For a running container,
 *                                  PID is its init process.
 *   export ROOT all                Writes the root file system including submounts.
 *   changes UPPER LOWER...         Prints each change in the upper layer as A, C or D, the path and a zero byte.
 *   mount ROOT SOURCE PATH ro|rw   Bind-mounts the host path SOURCE at PATH, which is created if necessary.
 *   limit BYTES PROJECT FOLDER...  Limits the combined size of new directories (limit.c).
 *   find ROOT BYTES                Prints the files that match the patterns on stdin, with their contents if they have at
 *                                  most BYTES, and the build info of Go binaries (find.c).
 * Commands for volumes (volume.c):
 *   bind ROOT SUBPATH POINT        Creates POINT and bind-mounts SUBPATH there, unless SUBPATH leads outside ROOT.
 *   read ROOT BYTES PATH...        Prints each text file and a zero byte. A file that is missing, special or larger than
 *                                  BYTES counts as empty.
 *   backup ROOT                    Writes the volume ROOT as a tar stream with all metadata (pack.c).
 *   extract ROOT                   Extracts such a stream from stdin into the directory ROOT.
 *   restore ROOT STEP              `stage` extracts the tar stream on stdin into a directory in the empty volume ROOT.
 *                                  `commit` moves these files into place, and `discard` removes them.
 * Commands that copy a volume to another node (sync.h):
 *   usage ROOT                     Prints the disk usage of a tree in bytes, after spaces that show progress.
 *   sync-index STAGE               Creates STAGE/index from the files in STAGE/volume/_data, unless it exists.
 *   sync-send ROOT final|live MS   Reads an index from stdin and prints the operations that make the copy equal to ROOT.
 *                                  The timestamps of files that changed in the last MS milliseconds are not relied on.
 *   sync-receive STAGE BYTES INODES  Applies the operations on stdin, keeps BYTES and INODES free, and syncs to disk.
 *                                  It prints lines with the number of bytes received so far. With the further argument
 *                                  `temporary`, nothing is synced.
 *   sync-discard PARENT NAME       Removes the staging directory NAME.
 * Commands for builds:
 *   in COUNT MOUNT... WORK         Runs another command, or `run PROGRAM ARGUMENT...`, with private mounts (mounts.c).
 *                                  `run-piped` gives the program pipes for its output (pipes.c).
 *   copy FROM TO TARGET OWNER MODE Copies the sources listed on stdin and prints an empty line (copy.c). If TO is empty,
 *                                  it prints a fingerprint stream instead of copying.
 *   folder ROOT PATH OWNER         Creates a directory if it does not exist.
 *   layer UPPER [SECONDS]          Writes a layer as a tar stream with OCI whiteouts. Times are clamped to SECONDS.
 *   whiteouts UPPER                Prints `deletes` if the layer contains whiteouts.
 *   clone FROM TO                  Copies an overlayfs layer into an empty one.
 * A command that succeeds prints its warnings to stderr (warnings.c). */
#include "tool.h"
#include <limits.h>
#include <sched.h>
#include <stdarg.h>
#include <linux/openat2.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/vfs.h>

static char out[1 << 18];
static size_t used;

void fail(int code, const char *format, ...) {
  va_list list;
  va_start(list, format);
  vfprintf(stderr, format, list);
  va_end(list);
  exit(code);
}

void fail_at(const char *path) {
  fail(errno == ENOENT || errno == ELOOP ? NOT_FOUND : errno == ENOTDIR || errno == ENAMETOOLONG ? REFUSED : FAILED, "%s: %s", path, strerror(errno));
}

void flush(void) {
  for (size_t done = 0; done < used;) {
    ssize_t n = write(1, out + done, used - done);
    if (n < 0 && errno == EINTR) continue;
    if (n <= 0) exit(FAILED); /* The reader has closed the pipe. */
    done += (size_t)n;
  }
  used = 0;
}

void put(const void *data, size_t bytes) {
  for (const char *from = data; bytes > 0;) {
    size_t part = bytes < sizeof out - used ? bytes : sizeof out - used;
    memcpy(out + used, from, part);
    used += part;
    from += part;
    bytes -= part;
    if (used == sizeof out) flush();
  }
}

size_t put_from(int file, size_t bytes, const char *name) {
  if (used == sizeof out) flush();
  size_t room = sizeof out - used;
  ssize_t n = read(file, out + used, bytes < room ? bytes : room);
  int problem = errno;
  /* A mounted file of the kernel, such as one from /proc, can refuse to be read. */
  if (n < 0 && !is_kernels(file)) fail(FAILED, "read %.1000s: %s", name, strerror(problem));
  if (n <= 0) return 0;
  used += (size_t)n;
  return (size_t)n;
}

/* Fallback for kernels before 5.6. It resolves symlinks by their text, so that the magic links in /proc cannot escape
 * the root. */
static int open_by_steps(int folder, const char *path, int flags, int *links) {
  int at = openat(folder, *path == '/' ? "/" : ".", O_PATH | O_DIRECTORY | O_CLOEXEC);
  for (path += strspn(path, "/"); at >= 0 && *path != 0;) {
    char name[NAME_MAX + 1], text[PATH_MAX];
    size_t length = strcspn(path, "/");
    if (length > NAME_MAX) length = 0; /* Treat an overlong name as a missing file. */
    memcpy(name, path, length);
    name[length] = 0;
    path += strcspn(path, "/");
    bool is_last = *path == 0;
    path += strspn(path, "/");
    ssize_t bytes = is_last && (flags & O_NOFOLLOW) ? -1 : readlinkat(at, name, text, sizeof text - 1);
    int next;
    if (bytes >= 0) {
      text[bytes] = 0;
      errno = ELOOP;
      next = ++*links > 40 ? -1 : open_by_steps(at, text, is_last ? flags : O_PATH | O_DIRECTORY, links);
    } else next = openat(at, name, O_NOFOLLOW | O_CLOEXEC | (is_last ? flags : O_PATH | O_DIRECTORY));
    int problem = errno;
    close(at);
    errno = problem;
    if (is_last) return next;
    at = next;
  }
  if (at < 0 || (flags & O_PATH)) return at;
  int opened = openat(at, ".", flags | O_CLOEXEC);
  close(at);
  return opened;
}

static int open_short(int folder, const char *path, int flags) {
  struct open_how how = {.flags = (unsigned)flags | O_CLOEXEC, .resolve = RESOLVE_NO_MAGICLINKS};
  int links = 0, opened = new_call(SYS_openat2, folder, path, &how, sizeof how);
  return opened < 0 && errno == ENOSYS ? open_by_steps(folder, path, flags, &links) : opened;
}

int open_below(int folder, const char *path, int flags) {
  char start[PATH_MAX];
  int at = folder;
  for (size_t left = strlen(path);;) {
    /* The kernel accepts less than PATH_MAX bytes, so a longer path is resolved in parts. */
    const char *slash = left < PATH_MAX ? NULL : memrchr(path, '/', PATH_MAX - 1);
    size_t length = slash == NULL ? 0 : (size_t)(slash - path) + 1;
    memcpy(start, path, length);
    start[length] = 0;
    int next = slash == NULL ? open_short(at, *path == 0 && at != folder ? "." : path, flags) : open_short(at, start, O_PATH | O_DIRECTORY);
    int problem = errno;
    if (at != folder) close(at);
    errno = problem;
    if (slash == NULL || next < 0) return next;
    at = next;
    length += strspn(path + length, "/");
    path += length;
    left -= length;
  }
}

int open_parent(const char *path, const char **last) {
  static char parent[PATH_LIMIT];
  const char *slash = strrchr(path, '/');
  const char *name = slash == NULL ? path : slash + 1;
  bool is_whole = *name == 0 || strcmp(name, ".") == 0 || strcmp(name, "..") == 0;
  size_t length = is_whole ? strlen(path) : (size_t)(name - path);
  if (length + 2 > sizeof parent) fail(REFUSED, "%.100s...: file name too long", path);
  parent[0] = '/';
  memcpy(parent + 1, path, length);
  parent[length + 1] = 0;
  *last = is_whole ? "." : name;
  return open_below(AT_FDCWD, parent, O_PATH | O_DIRECTORY);
}

static int is_name(const struct dirent *entry) {
  return strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0;
}

int list_folder(int folder, struct dirent ***names) {
  int count = scandirat(folder, ".", names, is_name, alphasort);
  if (count < 0 && errno != ENOENT && errno != EBADF) fail(FAILED, "cannot list a directory: %s", strerror(errno));
  if (count < 0) *names = NULL;
  return count < 0 ? 0 : count;
}

void free_list(struct dirent **names, int count) {
  for (int i = 0; i < count; i++) free(names[i]);
  free(names);
}

bool is_kernels(int folder) {
  /* proc, sysfs, cgroup 1 and 2, devpts, mqueue, securityfs, debugfs, tracefs, bpf, efivarfs, configfs */
  static const unsigned kinds[] = {0x9fa0, 0x62656572, 0x27e0eb, 0x63677270, 0x1cd1, 0x19800202,
                                   0x73636673, 0x64626720, 0x74726163, 0xcafe4a11, 0xde5e81e4, 0x62656570};
  struct statfs s;
  if (fstatfs(folder, &s) != 0) return false;
  for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) if ((unsigned)s.f_type == kinds[i]) return true;
  return false;
}

void enter(const char *root) {
  if (chdir(root) != 0 || chroot(".") != 0) fail(FAILED, "%s: %s", root, strerror(errno));
}

int main(int argc, char **argv) {
  struct rlimit files;
  const char *what = argc > 1 ? argv[1] : "";
  /* Raise the limit on open files, because walking a tree keeps one directory open per level. */
  rlim_t usual = 1024;
  if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
    usual = files.rlim_cur;
    files.rlim_cur = files.rlim_max;
    setrlimit(RLIMIT_NOFILE, &files);
  }
  umask(0);
  if (strcmp(what, "in") == 0) {
    int used = with_mounts(argc - 2, argv + 2);
    argc -= used + 1;
    argv += used + 1;
    what = argv[1];
    bool is_piped = strcmp(what, "run-piped") == 0;
    if ((is_piped || strcmp(what, "run") == 0) && argc > 2) {
      /* Restore the original limit for the program. */
      if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
        files.rlim_cur = usual;
        setrlimit(RLIMIT_NOFILE, &files);
      }
      umask(022);
      if (is_piped) continue_with_pipes();
      execvp(argv[2], argv + 2);
      fail(FAILED, "%s: %s", argv[2], strerror(errno));
    }
  }
  if (strcmp(what, "stat") == 0 && argc == 4) {
    enter(argv[2]);
    write_stat(argv[3]);
  } else if (strcmp(what, "pack") == 0 && argc == 5) {
    enter(argv[2]);
    write_stat(argv[3]);
    pack(argv[3], argv[4]);
  } else if (strcmp(what, "unpack") == 0 && argc == 6) {
    enter(argv[2]);
    unpack(argv[3], argv[4][0] == 'k', argv[5]);
  } else if (strcmp(what, "export") == 0 && argc == 4) {
    pack_root(argv[2], argv[3]);
  } else if (strcmp(what, "changes") == 0 && argc > 2) {
    list_changes(argc - 2, argv + 2);
  } else if (strcmp(what, "mount") == 0 && argc == 6) {
    mount_at(argv[2], argv[3], argv[4], strcmp(argv[5], "ro") == 0);
  } else if (strcmp(what, "limit") == 0 && argc > 4) {
    limit_folders(argv[2], argv[3], argc - 4, argv + 4);
  } else if (strcmp(what, "find") == 0 && argc == 4) {
    find_files(argv[2], argv[3]);
  } else if (strcmp(what, "bind") == 0 && argc == 5) {
    bind_subpath(argv[2], argv[3], argv[4]);
  } else if (strcmp(what, "read") == 0 && argc > 4) {
    read_texts(argv[2], argv[3], argc - 4, argv + 4);
  } else if (strcmp(what, "backup") == 0 && argc == 3) {
    pack_volume(argv[2]);
  } else if (strcmp(what, "extract") == 0 && argc == 3) {
    enter(argv[2]);
    unpack_volume("/");
  } else if (strcmp(what, "restore") == 0 && argc == 4) {
    restore_step(argv[2], argv[3]);
  } else if (strcmp(what, "usage") == 0 && argc == 3) {
    print_usage(argv[2]);
  } else if (strcmp(what, "sync-index") == 0 && argc == 3) {
    sync_index(argv[2]);
  } else if (strcmp(what, "sync-send") == 0 && argc == 5) {
    sync_send(argv[2], strcmp(argv[3], "final") == 0, argv[4]);
  } else if (strcmp(what, "sync-receive") == 0 && (argc == 5 || (argc == 6 && strcmp(argv[5], "temporary") == 0))) {
    sync_receive(argv[2], argv[3], argv[4], argc == 6);
  } else if (strcmp(what, "sync-discard") == 0 && argc == 4) {
    sync_discard(argv[2], argv[3]);
  } else if (strcmp(what, "copy") == 0 && argc == 7) {
    copy_files(argv[2], argv[3], argv[4], argv[5], argv[6]);
    if (*argv[3] != 0) put("\n", 1);
  } else if (strcmp(what, "folder") == 0 && argc == 5) {
    make_folders(argv[2], argv[3], argv[4]);
  } else if (strcmp(what, "layer") == 0 && (argc == 3 || argc == 4)) {
    pack_layer(argv[2], argv[3]);
  } else if (strcmp(what, "whiteouts") == 0 && argc == 3) {
    look_for_whiteouts(argv[2]);
  } else if (strcmp(what, "clone") == 0 && argc == 4) {
    clone_layer(argv[2], argv[3]);
  } else fail(FAILED, "invalid arguments: see main.c for usage");
  flush();
  print_warnings();
  return 0;
}
