/* What the commands of the file tool share. */
#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

/* System calls newer than Linux 5.0. Tests also compile the tool as it fares without them. */
#ifdef FOR_OLD_KERNELS
#define new_call(...) ((void)sizeof syscall(__VA_ARGS__), errno = ENOSYS, -1)
#else
#define new_call(...) ((int)syscall(__VA_ARGS__))
#endif

/* Exit codes: `../io/tool.ts` turns them into the errors that clients see. */
enum { FAILED = 1, NOT_FOUND = 3, REFUSED = 4, ROOT_READ_ONLY = 5, MOUNT_READ_ONLY = 6 };
enum { BLOCK = 512, PATH_LIMIT = 1 << 16, DIGEST_BYTES = 32 };

/* A tar header: ustar, and what GNU tar has in its place. */
struct header {
  char name[100], mode[8], uid[8], gid[8], size[12], mtime[12], sum[8], type, link[100];
  char magic[6], version[2], user[32], group[32], major[8], minor[8], prefix[155], rest[12];
};

/* Ends the program with a message on stderr. */
_Noreturn void fail(int code, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* The same for a failed system call; what is missing is told by its exit code. */
_Noreturn void fail_at(const char *path);

/* Makes a folder the root of this program: no path leads out of it then. */
void enter(const char *root);
/* As openat, but links of /proc, which lead out of any root, are not followed. */
int open_below(int folder, const char *path, int flags);
/* The folder that a path's last part lies in, opened. That part is not followed unless a slash comes after it. */
int open_parent(const char *path, const char **last);
/* Names in a folder, sorted. Free each of them, and the list. */
int list_folder(int folder, struct dirent ***names);
void free_list(struct dirent **names, int count);
/* Whether its files are the kernel's and not the container's: proc, sysfs and their like. */
bool is_kernels(int folder);

/* Output: buffered, to stdout. */
void put(const void *data, size_t bytes);
void flush(void);
/* Reads up to `bytes` from a file into the output; returns how many came. */
size_t put_from(int file, size_t bytes);

void write_stat(const char *path);
void pack(const char *path, const char *name);
void pack_root(const char *root, const char *pid);
void unpack(const char *path, bool keep_kinds, const char *owner);
void list_changes(int count, char **layers);
void mount_at(const char *root, const char *source, const char *path, bool is_read_only);
/* `number` is the project's. */
void limit_folders(const char *size, const char *number, int count, char **folders);
void find_files(const char *root, const char *most);
void pack_layer(const char *upper, const char *seconds);
void follow(int root, const char *from, char *to);
void look_for_whiteouts(const char *upper);
void copy_files(const char *from, const char *to, const char *target, const char *owner, const char *mode);
void make_folders(const char *root, const char *path, const char *owner);
void clone_layer(const char *from, const char *to);
/* Makes the mounts that its arguments list; returns how many of these it took. */
int with_mounts(int count, char **args);
/* A file's permissions after a chmod. */
mode_t changed_mode(const char *text, mode_t old);
/* Whether an attribute means something elsewhere, too: the user's, capabilities and access lists. */
bool is_portable(const char *attribute);

/* Stands for what a file contains. */
void digest_file(int file, const struct stat *s, unsigned char *digest);

/* Which files are left out, in the order they were given; `takes_back`: it began with `!`. */
struct patterns { struct pattern { char *text; bool takes_back; } *list; size_t count; bool has_exceptions; };
void add_pattern(struct patterns *all, const char *text);
bool is_excluded(const struct patterns *all, const char *path);
bool matches(const char *pattern, const char *path);

/* pipes.c */
void continue_with_pipes(void);
