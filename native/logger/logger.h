/* Declarations shared by the source files of the log helper. */
#include <poll.h>
#include <stddef.h>
#include <sys/types.h>

enum { CLIENTS = 64, ATTACH_POLLS = CLIENTS + 2, TIME = 30, MOST_LINE = 16384 + 64 };

/* timestamp.c */
void now_text(char *text); /* Writes TIME characters and a NUL. */

/* files.c */
void files_open(const char *folder, long long bytes, int files, int compress_old, long long buffer);
void files_write(const char *lines, size_t length); /* Accepts complete lines only. */
void files_poll(struct pollfd *poll);
void files_serve(const struct pollfd *poll);
void files_leave(void);
void files_finish(void);

/* attach.c */
void attach_open(int inherited_input); /* Listens in the current directory. -1 opens the link `stdin`. */
void attach_polls(struct pollfd *polls);
void attach_serve(const struct pollfd *polls);
int attach_waits(void); /* Returns 1 while the container's output must not be read. */
void attach_send(int stream, const char *data, size_t length);
void attach_finish(void);

/* exec-error.c */
size_t plain_exec_error(int fd, char *text, size_t length, size_t capacity);
