/* Writes a container's output to rotated files and to attached clients. containerd starts this as a `binary://` logger.
 * Fd 3 is the container's stdout and fd 4 is its stderr. The helper closes fd 5 when it is ready.
 *
 * The arguments are KEY VALUE, where VALUE is MAXBYTES,MAXFILES,[COMPRESS,BUFFER,]FOLDER:
 * - MAXBYTES 0 disables rotation.
 * - MAXFILES 0 disables the log.
 * - COMPRESS 1 compresses rotated files.
 * - BUFFER 0 makes the container block on the disk.
 * A helper that replaces a dead one can have the third argument `stdin`. Fd 6 is then the container's stdin.
 *
 * Each log line is `TIME stdout|stderr F|P|E TEXT`. F marks a full line. P marks a line longer than 16 KiB that
 * continues in the next entry. E marks a line that had no newline when the stream ended. `files.c` manages the files,
 * and clients attach through a socket in the parent of FOLDER.
 *
 * The helper exits when both streams end. It ignores SIGTERM, which containerd sends while output is still in the
 * pipes. */
#include "logger.h"
#include "../programs.h"
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { HEAD = 64, LINE = MOST_LINE - HEAD, OUT = 65536 };
static char held[2][LINE], out[OUT];
static size_t held_len[2], out_len;
static int max_files, has_output;

static void flush(void) {
  if (out_len > 0) files_write(out, out_len);
  out_len = 0;
}

static void emit(const char *when, int stream, const char *text, size_t len, char tag) {
  if (out_len + HEAD + len + 1 > OUT) flush();
  out_len += (size_t)snprintf(out + out_len, HEAD, "%s %s %c ", when, stream ? "stderr" : "stdout", tag);
  memcpy(out + out_len, text, len);
  out[out_len + len] = '\n';
  out_len += len + 1;
}

static int drain(int stream) { /* Returns 0 at the end of the stream. */
  char when[TIME + 1], *line = held[stream], *end, *stop;
  ssize_t n = read(3 + stream, line + held_len[stream], LINE - held_len[stream]);
  if (n > 0 && !has_output) n = (ssize_t)plain_exec_error(3 + stream, line, (size_t)n, LINE), has_output = 1;
  if (n > 0) attach_send(1 + stream, line + held_len[stream], (size_t)n);
  if (max_files == 0) return n > 0;
  now_text(when);
  if (n > 0) held_len[stream] += (size_t)n;
  stop = line + held_len[stream];
  while ((end = memchr(line, '\n', (size_t)(stop - line))) != NULL) {
    emit(when, stream, line, (size_t)(end - line), 'F');
    line = end + 1;
  }
  held_len[stream] = (size_t)(stop - line);
  memmove(held[stream], line, held_len[stream]);
  if (held_len[stream] == LINE || (n <= 0 && held_len[stream] > 0)) {
    emit(when, stream, held[stream], held_len[stream], n <= 0 ? 'E' : 'P');
    held_len[stream] = 0;
  }
  flush();
  return n > 0;
}

int logger_main(int argc, char **argv) {
  int at = 0, more = 0, compress = 0, open_streams = 2, fds[2] = {3, 4};
  long long max_bytes, buffer = 0;
  struct pollfd p[3 + ATTACH_POLLS];
  if (argc < 3 || sscanf(argv[2], "%lld,%d,%n", &max_bytes, &max_files, &at) < 2 || at == 0) return 2;
  if (sscanf(argv[2] + at, "%d,%lld,%n", &compress, &buffer, &more) == 2) at += more;
  signal(SIGTERM, SIG_IGN);
  if (max_files > 0) files_open(argv[2] + at, max_bytes, max_files, compress, buffer);
  if (chdir(argv[2] + at) == 0 && chdir("..") == 0) attach_open(argc > 3 && strcmp(argv[3], "stdin") == 0 ? 6 : -1);
  close(5);
  while (open_streams > 0) {
    int is_open = !attach_waits();
    for (int i = 0; i < 2; i++) p[i] = (struct pollfd){is_open ? fds[i] : -1, POLLIN, 0};
    files_poll(p + 2);
    attach_polls(p + 3);
    if (poll(p, 3 + ATTACH_POLLS, -1) < 0) continue;
    files_serve(p + 2);
    attach_serve(p + 3); /* Serve clients first, so that a client that connected before this output receives it. */
    for (int i = 0; i < 2; i++)
      if (p[i].revents != 0 && !drain(i)) fds[i] = -1, open_streams--;
  }
  attach_finish();
  files_finish();
  return 0;
}
