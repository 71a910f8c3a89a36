// The load of the memory pressure test, which runs in a guest. See ../memory-pressure.ts.
//   pressure squeeze                         Exhausts the guest's memory in cycles.
//   pressure write [VOLUME]                  Writes to the system disk and to the directory VOLUME, and reports the progress.
//   pressure verify VOLUME BUFFERED SYNCED   Checks the files in VOLUME against the final numbers of writes.
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { KIB = 1024, MIB = 1024 * KIB, MAX_BLOCK = 64 * KIB, REPORT_SECONDS = 5 };

// Overwrites a file in a ring. The content of a block depends only on the number of the write.
struct writer {
  const char *name;
  size_t block_bytes;
  long blocks, burst, pause_ms;
  int is_synced, file;
  pthread_t thread;
  // `since_ms` is the start of the current write, or 0 during a pause.
  atomic_long writes, since_ms, longest_ms;
};

static struct writer writers[] = {
    {.name = "system", .block_bytes = 64 * KIB, .blocks = 4096, .burst = 1024, .pause_ms = 20000},
    {.name = "buffered", .block_bytes = 64 * KIB, .blocks = 8192, .burst = 1024, .pause_ms = 10000},
    {.name = "synced", .block_bytes = 4 * KIB, .blocks = 4096, .burst = 1, .pause_ms = 200, .is_synced = 1},
};
static atomic_int is_stopping;

static long now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void sleep_ms(long ms) { nanosleep(&(struct timespec){ms / 1000, ms % 1000 * 1000000}, NULL); }

// Returns the sum of the numbers after all occurrences of `key` in a file. A key also matches longer names.
static long sum_of(const char *path, const char *key) {
  static char text[16 * KIB];
  int file = open(path, O_RDONLY);
  if (file < 0) err(1, "%s", path);
  size_t length = 0;
  for (ssize_t count; (count = read(file, text + length, sizeof text - 1 - length)) > 0;) length += (size_t)count;
  close(file);
  text[length] = 0;
  long sum = 0;
  for (char *at = text; (at = strstr(at, key));) {
    at += strlen(key);
    sum += atol(at + strcspn(at, " =") + 1);
  }
  return sum;
}

static void set_oom_score(const char *score) {
  int file = open("/proc/self/oom_score_adj", O_WRONLY);
  if (file < 0 || write(file, score, strlen(score)) < 0) err(1, "oom_score_adj");
  close(file);
}

static long available_mib(void) { return sum_of("/proc/meminfo", "MemAvailable:") / KIB; }

static void allocate(size_t bytes) {
  // The allocation can fail shortly before the OOM killer runs. The callers try again.
  (void)mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_POPULATE | MAP_NORESERVE, -1, 0);
}

static void allocate_until_killed(void) {
  for (;;) allocate(4 * MIB);
}

static void hold_memory(void) {
  for (long end_ms = now_ms() + 90000; now_ms() < end_ms;) {
    if (available_mib() > 64) allocate(4 * MIB);
    else sleep_ms(500);
  }
}

static void run_as_oom_victim(void (*work)(void)) {
  pid_t child = fork();
  if (child < 0) err(1, "fork");
  if (child == 0) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    set_oom_score("1000");
    work();
    _exit(0);
  }
  waitpid(child, NULL, 0);
}

static void squeeze(void) {
  set_oom_score("-1000");
  while (available_mib() > 256) {
    // A child that shared this memory would be slow to fork.
    void *memory = mmap(NULL, 16 * MIB, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_POPULATE, -1, 0);
    if (memory == MAP_FAILED || madvise(memory, 16 * MIB, MADV_DONTFORK) < 0) err(1, "cannot allocate memory");
  }
  for (;;) {
    run_as_oom_victim(hold_memory);
    // Dirty pages accumulate during the pause. The allocation that follows has to wait for their writeback.
    sleep_ms(20000);
    run_as_oom_victim(allocate_until_killed);
  }
}

static void fill(uint64_t *block, size_t bytes, long number) {
  for (size_t i = 0; i < bytes / sizeof *block; i++) block[i] = ((uint64_t)number << 16 | i) * 0x9e3779b97f4a7c15u + 1;
}

static int open_file(const char *directory, const struct writer *writer, int flags) {
  char path[4096];
  snprintf(path, sizeof path, "%s/pressure-%s", directory, writer->name);
  int file = open(path, flags, 0644);
  if (file < 0) err(1, "%s", path);
  return file;
}

static void *run_writer(void *argument) {
  struct writer *writer = argument;
  uint64_t block[MAX_BLOCK / sizeof(uint64_t)];
  while (!is_stopping) {
    fill(block, writer->block_bytes, writer->writes);
    off_t offset = writer->writes % writer->blocks * (off_t)writer->block_bytes;
    writer->since_ms = now_ms();
    if (pwrite(writer->file, block, writer->block_bytes, offset) != (ssize_t)writer->block_bytes) err(1, "%s", writer->name);
    if (writer->is_synced && fdatasync(writer->file) < 0) err(1, "%s", writer->name);
    long elapsed_ms = now_ms() - writer->since_ms;
    writer->since_ms = 0;
    if (elapsed_ms > writer->longest_ms) writer->longest_ms = elapsed_ms;
    if (++writer->writes % writer->burst == 0) sleep_ms(writer->pause_ms);
  }
  if (fsync(writer->file) < 0) err(1, "%s", writer->name);
  return NULL;
}

// Prints one line with a single write, so that kernel messages on the console do not split it.
static void report(size_t count, int is_final) {
  static const char *const counters[][3] = {
      {"available", "/proc/meminfo", "MemAvailable:"},   {"dirty", "/proc/meminfo", "Dirty:"},
      {"writeback", "/proc/meminfo", "Writeback:"},      {"reclaims", "/proc/vmstat", "allocstall_"},
      {"reclaimed", "/proc/vmstat", "pgsteal_file"},     {"written", "/proc/vmstat", "nr_written"},
      {"kills", "/proc/vmstat", "oom_kill"},
  };
  printf("pressure: ms=%ld final=%d", now_ms(), is_final);
  for (size_t i = 0; i < sizeof counters / sizeof *counters; i++) printf(" %s=%ld", counters[i][0], sum_of(counters[i][1], counters[i][2]));
  printf(" psi=%ld", sum_of("/proc/pressure/memory", "some avg10"));
  long longest_ms = 0;
  for (struct writer *writer = writers; writer < writers + count; writer++) {
    long since_ms = writer->since_ms, current_ms = since_ms == 0 ? 0 : now_ms() - since_ms;
    if (current_ms > longest_ms) longest_ms = current_ms;
    if (writer->longest_ms > longest_ms) longest_ms = writer->longest_ms;
    printf(" %s=%ld", writer->name, (long)writer->writes);
  }
  printf(" longest=%ld;\n", longest_ms);
  fflush(stdout);
}

static void stop(int signal_number) { is_stopping = signal_number; }

static void write_and_report(const char *volume) {
  size_t count = volume ? sizeof writers / sizeof *writers : 1;
  setvbuf(stdout, NULL, _IOFBF, BUFSIZ);
  signal(SIGTERM, stop);
  // The reports must continue while the disk is blocked, so no page of this process is allowed to be evicted.
  set_oom_score("-1000");
  if (mlockall(MCL_CURRENT | MCL_FUTURE) < 0) err(1, "mlockall");
  pthread_attr_t attributes;
  pthread_attr_init(&attributes);
  pthread_attr_setstacksize(&attributes, 256 * KIB);
  for (size_t i = 0; i < count; i++) {
    writers[i].file = open_file(i == 0 ? "/var/tmp" : volume, &writers[i], O_WRONLY | O_CREAT | O_TRUNC);
    if (pthread_create(&writers[i].thread, &attributes, run_writer, &writers[i]) != 0) errx(1, "cannot create a thread");
  }
  for (; !is_stopping; sleep(REPORT_SECONDS)) report(count, 0);
  for (size_t i = 0; i < count; i++) pthread_join(writers[i].thread, NULL);
  report(count, 1);
}

static void verify(const char *volume, const struct writer *writer, long writes) {
  static uint64_t expected[MAX_BLOCK / sizeof(uint64_t)];
  static _Alignas(4096) char found[MAX_BLOCK];
  int file = open_file(volume, writer, O_RDONLY | O_DIRECT);
  for (long number = writes > writer->blocks ? writes - writer->blocks : 0; number < writes; number++) {
    fill(expected, writer->block_bytes, number);
    ssize_t count = pread(file, found, writer->block_bytes, number % writer->blocks * (off_t)writer->block_bytes);
    if (count != (ssize_t)writer->block_bytes || memcmp(found, expected, writer->block_bytes) != 0) {
      errx(1, "%s: write %ld is missing or corrupt", writer->name, number);
    }
  }
}

int main(int count, char **arguments) {
  const char *command = count > 1 ? arguments[1] : "";
  if (strcmp(command, "squeeze") == 0) squeeze();
  else if (strcmp(command, "write") == 0) write_and_report(arguments[2]);
  else if (strcmp(command, "verify") == 0 && count == 5) {
    verify(arguments[2], &writers[1], atol(arguments[3]));
    verify(arguments[2], &writers[2], atol(arguments[4]));
  } else errx(2, "usage: pressure squeeze | write [VOLUME] | verify VOLUME BUFFERED SYNCED");
  return 0;
}
