/* Declarations shared by the wrappers of containerd's shim and the OCI runtime. */
#include "../programs.h"
#include <sys/types.h>

/* common.c */
/* Returns the argument after `name`, or NULL. */
const char *option(char **argv, const char *name);
/* Reads a file into a NUL-terminated string. Returns its length, or -1 on error. */
ssize_t read_text(const char *path, char *text, size_t size);

/* crun-shortcuts.c */
int start_without_crun(char **argv); /* Performs `crun start`. Returns 0 if crun must handle the call. */
void exec_sealed_copy(char **argv);  /* Executes argv[0] from the PATH. Returns if that needs the original binary. */
