/* Formats and helpers for copying a volume to another node in passes. agent/containers/volume/README.md explains the design.
 *
 * The destination sends its index, which describes the regular files that it has. The source answers with operations.
 * Numbers have 64 bits and are little-endian. A string is its length followed by its bytes. */
#include "tool.h"
#include <stdint.h>

enum { SYNC_FORMAT = 1, SYNC_BLOCK = 1 << 16, BOOT_ID_BYTES = 36 };

enum operation {
  OP_STASH = 'S',     /* path, number: Moves a renamed file out of the tree, before the first directory. */
  OP_DIRECTORY = 'D', /* name, count, sorted names: Enters a directory and removes its other entries. */
  OP_LEAVE = 'U',     /* metadata: Completes the current directory. */
  OP_FILE = 'F',      /* name, origin, size: Opens a regular file. */
  OP_WRITE = 'W',     /* offset, string */
  OP_ZERO = 'Z',      /* offset, length */
  OP_CLOSE = 'C',     /* metadata: Completes the open file. */
  OP_LINK = 'L',      /* name, path: Creates a hard link. */
  OP_SPECIAL = 'N',   /* name, link target, metadata: Creates a symlink, device, FIFO or socket. */
  OP_REMOVE = 'R',    /* name */
  OP_INDEX = 'I',     /* string: Appends to the index for the next pass. */
  OP_ALIVE = 'A',     /* Shows that the source is making progress. */
  OP_END = 'E',
};
/* Where the previous content of a file is. ORIGIN_STASH + n means the stashed file n. */
enum { ORIGIN_NONE, ORIGIN_IN_PLACE, ORIGIN_STASH };

/* An index is this header, the records of the files, and an empty string. */
struct index_header {
  uint64_t format;
  /* The boot of the source in which the stamps were taken, and its wall clock minus its uptime. */
  char boot_id[BOOT_ID_BYTES + 4];
  int64_t clock_offset_ms;
  uint64_t key[SYNC_BLOCK / 8];
};
/* A record is the path as a string, this structure, and the digests of the blocks that are not all zeros, in order. */
struct stamp { uint64_t device, inode, size, ctime_s, ctime_ns, mtime_s, mtime_ns, is_reliable, digest_count; };
struct digest { uint64_t block, low, high; };
/* Metadata is this structure and a string of extended attributes. Each is a name, a zero byte and a string. */
struct metadata { uint64_t mode, uid, gid, rdev, atime_s, atime_ns, mtime_s, mtime_ns; };

struct buffer { char *data; size_t used, size; };
void append(struct buffer *to, const void *data, size_t bytes);
void append_string(struct buffer *to, const void *data, size_t bytes);

/* Read from stdin. They exit if the input ends or a string is longer than `limit`. */
void take(void *to, size_t bytes);
uint64_t take_number(void);
/* Replaces the content of `to`, and terminates it with a zero byte that is not counted. */
void take_string(struct buffer *to, size_t limit);

/* The path of the current entry, relative to the volume. push_name() returns the length to pass to pop_name(). */
extern char sync_path[PATH_LIMIT];
size_t push_name(const char *name);
void pop_name(size_t length);
/* The path that errors and warnings name. It is `sync_path` unless a command keeps its own. */
extern const char *reported_path;
/* Exits with a message that has the action, the reported path and errno. */
_Noreturn void fail_sync(const char *action);
int open_subdirectory(int parent, const char *name);

/* Records `value` for an inode and returns NULL, or returns the value that was recorded first. */
const char *first_of_inode(const struct stat *s, const char *value);

bool is_zeros(const void *data, size_t bytes);
/* Reads a file as if it had `size` bytes, even if it grows or shrinks meanwhile. */
struct block_reader { int file; uint64_t size, block, data_end; const uint64_t *key; void (*on_progress)(void); };
/* Reads the next block that is not all zeros into `data`, which has SYNC_BLOCK bytes, and computes its digest. Returns the
 * block's length, or 0 at the end. */
size_t next_block(struct block_reader *reader, uint64_t *data, struct digest *digest);

/* Reads the extended attributes of the open `file`, or of `name` in the working directory if `file` is negative. It adds
 * a warning for attributes and flags that a copy does not keep. */
void read_attributes(int file, const char *name, struct buffer *to);
/* Reports whether it is time for the next progress report. */
bool is_report_due(void);
