/* Declarations shared by the wrappers of containerd's shim and the OCI runtime. */
#include "../programs.h"
#include <sys/stat.h>
#include <sys/types.h>

/* common.c */
/* Returns the argument after `name`, or NULL. */
const char *option(char **argv, const char *name);
/* Reads a file into a NUL-terminated string. Returns its length, or -1 on error. */
ssize_t read_text(const char *path, char *text, size_t size);
/* Reports whether the wrapper at this path can take shortcuts with the binary `program`. shoald records the inode and mtime of
 * a binary with a tested version in the link WRAPPER.tested. The record no longer matches once that binary is replaced. */
int is_tested(const char *wrapper, const struct stat *program);

/* crun-shortcuts.c */
int open_tested_crun(const char *wrapper);        /* Opens the crun in the PATH. Returns -1 unless is_tested() accepts it. */
int start_without_crun(char **argv);              /* Performs `crun start`. Returns 0 if crun must handle the call. */
void exec_sealed_copy(int original, char **argv); /* Executes the open file. Returns if that needs the original binary. */
