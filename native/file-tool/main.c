/* Reads and writes a container's files from inside its root, so that no symlink can escape it even while the container
 * modifies its files. Each invocation runs one command:
 *   stat ROOT PATH                 Prints MODE(octal) SIZE SECONDS NANOSECONDS TARGET and a zero byte.
 *   pack ROOT PATH NAME            Prints the same, followed by a tar stream whose first entry is named NAME.
 *   unpack ROOT PATH k|- UID:GID|- Extracts the tar stream on stdin. With k, directories and files never replace each other.
 *   export ROOT PID|0              Writes the root file system without submounts as a tar stream. For a running container,
 *                                  PID is its init process.
 *   export ROOT all                Writes the root file system including submounts.
 *   changes UPPER LOWER...         Prints each change in the upper layer as A, C or D, the path and a zero byte.
 *   written MAX SKIP UPPER LOWER...
 *                                  Prints the size, the ctime in ms, the path and a zero byte for each regular file whose
 *                                  content is new. SKIP has the names or paths of directories to omit, separated by colons.
 *                                  An entry "!PATTERN" exempts the paths that match the pattern.
 *                                  A further zero byte follows unless the search has stopped after MAX entries.
 *   hidden MAX SKIP ROOT PATH LOWER...
 *                                  Prints a version, the path and a zero byte for each file of the layers below PATH that ROOT
 *                                  lacks or has with other content. A missing directory has the version 0 (image-files.c).
 *   named MAX SKIP NAMES LOWER...  Prints the size, the path and a zero byte for each file of the layers that has one of the
 *                                  NAMES, which are separated by slashes (image-files.c).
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
 *                                  A further argument selects a directory in ROOT.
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
#include "../programs.h"
#include <sys/resource.h>

int file_tool_main(int argc, char **argv) {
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
  } else if (strcmp(what, "written") == 0 && argc > 4) {
    list_written(atol(argv[2]), argv[3], argc - 4, argv + 4);
  } else if (strcmp(what, "hidden") == 0 && argc > 6) {
    list_hidden_files(atol(argv[2]), argv[3], argv[4], argv[5], argc - 6, argv + 6);
  } else if (strcmp(what, "named") == 0 && argc > 5) {
    list_named(atol(argv[2]), argv[3], argv[4], argc - 5, argv + 5);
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
  } else if (strcmp(what, "sync-send") == 0 && (argc == 5 || argc == 6)) {
    sync_send(argv[2], argc == 6 ? argv[5] : NULL, strcmp(argv[3], "final") == 0, argv[4]);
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
