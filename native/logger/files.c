/* Writes and rotates the log files. FOLDER/log is the current file, and log.1 and higher are older.
 *
 * A compressed file such as log.1.gz has two gzip members. The first is empty, and its name field identifies the
 * original file by its inode and first timestamp. The second contains the log.
 *
 * With a buffer, a separate process writes the files. If the disk is too slow, lines that do not fit in the buffer are
 * dropped. */
#define _GNU_SOURCE
#include "logger.h"
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

static char path[4096];
static int max_files, compresses, file = -1, writer = -1;
static long long max_bytes, size;
static pid_t compressor, writing;
/* Lines buffered for the writer process, between the offsets `from` and `to`. */
static char *waiting;
static size_t from, to, room;

static void open_log(void) {
  struct stat s;
  file = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0640);
  size = file >= 0 && fstat(file, &s) == 0 ? (long long)s.st_size : 0;
}

static char *name(char *to, int number, const char *end) {
  snprintf(to, 4200, number > 0 ? "%s.%d%s" : "%s", path, number, end);
  return to;
}

static void await_end(pid_t *process) {
  if (*process > 0) waitpid(*process, NULL, 0);
  *process = 0;
}

/* Compresses log.1 in a child process while logging continues. Without gzip, the file stays uncompressed. */
static void compress(void) {
  char plain[4200], packed[4200], part[4200], head[128] = "\x1f\x8b\x08\x08\0\0\0\0\0\xff", time[TIME + 1] = "";
  struct stat s;
  int status = 1, in, out;
  if ((compressor = fork()) != 0) return;
  /* Close inherited descriptors, so that client connections end when the log helper closes them. */
  for (int fd = 3; fd < 256; fd++) close(fd);
  nice(10);
  in = open(name(plain, 1, ""), O_RDONLY);
  snprintf(part, sizeof part, "%s.part", path);
  out = open(part, O_WRONLY | O_CREAT | O_TRUNC, 0640);
  if (in < 0 || out < 0 || fstat(in, &s) != 0 || pread(in, time, TIME, 0) != TIME) _exit(1);
  size_t length = 10 + (size_t)sprintf(head + 10, "%llu %s", (unsigned long long)s.st_ino, time) + 1;
  head[length] = 3; /* An empty deflate block. The checksum and length after it are 0. */
  if (write(out, head, length + 10) == (ssize_t)length + 10 && dup2(in, 0) == 0 && dup2(out, 1) == 1) {
    if (fork() == 0) _exit((execlp("gzip", "gzip", "-c", NULL), 127));
    wait(&status);
  }
  if (status == 0 && rename(part, name(packed, 1, ".gz")) == 0) unlink(plain);
  else unlink(part);
  _exit(0);
}

static void rotate(void) {
  char old[4200], new[4200];
  await_end(&compressor);
  unlink(name(old, max_files - 1, ""));
  if (max_files > 1) unlink(name(old, max_files - 1, ".gz"));
  for (int i = max_files - 1; i >= 1; i--) {
    rename(name(old, i - 1, ""), name(new, i, ""));
    if (i > 1) rename(name(old, i - 1, ".gz"), name(new, i, ".gz"));
  }
  close(file);
  open_log(); /* If the rename failed, this appends to the old file. An oversized file is better than lost output. */
  if (compresses && max_files > 1) compress();
}

/* Appends lines to the log. If the disk is full, the rest is dropped and a partially written line is truncated away. */
static void write_lines(const char *lines, size_t length) {
  size_t done = 0;
  if (file < 0) open_log();
  while (file >= 0 && done < length) {
    ssize_t n = write(file, lines + done, length - done);
    if (n <= 0) {
      while (done > 0 && lines[done - 1] != '\n') done--;
      if (ftruncate(file, size + (long long)done) != 0) file = (close(file), -1);
      break;
    }
    done += (size_t)n;
  }
  size += (long long)done;
  if (max_bytes > 0 && size >= max_bytes && file >= 0) rotate();
}

static void write_from(int pipe) {
  static char held[1 << 17];
  size_t length = 0;
  ssize_t n;
  while ((n = read(pipe, held + length, sizeof held - length)) > 0) {
    length += (size_t)n;
    char *end = memrchr(held, '\n', length);
    if (end == NULL) continue;
    size_t whole = (size_t)(end + 1 - held);
    write_lines(held, whole);
    memmove(held, held + whole, length -= whole);
  }
  await_end(&compressor);
  _exit(0);
}

void files_open(const char *folder, long long bytes, int files, int compress_old, long long buffer) {
  int ends[2];
  snprintf(path, sizeof path, "%s/log", folder);
  max_bytes = bytes;
  max_files = files;
  compresses = compress_old;
  if (buffer > 0 && pipe2(ends, O_CLOEXEC) == 0) {
    if ((writing = fork()) == 0) {
      for (int fd = 3; fd < 6; fd++) close(fd);
      close(ends[1]);
      write_from(ends[0]);
    }
    close(ends[0]);
    room = (size_t)buffer;
    writer = ends[1];
    fcntl(writer, F_SETFL, O_NONBLOCK);
  } else open_log();
}

static void pass_on(void) {
  while (from < to) {
    ssize_t n = write(writer, waiting + from, to - from);
    if (n <= 0) return;
    from += (size_t)n;
  }
  from = to = 0;
}

/* Buffers a line, or drops it if it does not fit. As in Docker, an empty buffer accepts a line of any length. */
static void hold(const char *line, size_t length) {
  if (to > from && to - from + length > room) return;
  if (waiting == NULL) waiting = malloc(room + MOST_LINE);
  if (waiting == NULL) return;
  if (to + length > room + MOST_LINE) {
    memmove(waiting, waiting + from, to -= from);
    from = 0;
  }
  memcpy(waiting + to, line, length);
  to += length;
}

void files_write(const char *lines, size_t length) {
  if (writer < 0) {
    write_lines(lines, length);
    return;
  }
  for (const char *end, *stop = lines + length; lines < stop; lines = end) {
    end = (const char *)memchr(lines, '\n', (size_t)(stop - lines)) + 1;
    hold(lines, (size_t)(end - lines));
  }
  pass_on();
}

void files_poll(struct pollfd *poll) { *poll = (struct pollfd){from < to ? writer : -1, POLLOUT, 0}; }

void files_serve(const struct pollfd *poll) {
  if (poll->revents != 0) pass_on();
}

/* Closes the writer's pipe in a forked child, so that the writer sees EOF when the log helper finishes. */
void files_leave(void) {
  if (writer >= 0) close(writer);
}

/* Returns once all lines are written, so that the log is complete when this process exits. */
void files_finish(void) {
  if (writer >= 0) {
    fcntl(writer, F_SETFL, 0);
    pass_on();
    close(writer);
  }
  for (int fd = 3; fd < 256; fd++) close(fd); /* Clients do not need to wait for the disk. */
  await_end(&writing);
  await_end(&compressor);
}
