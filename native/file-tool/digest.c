/* Computes 32-byte BLAKE2b digests (RFC 7693) of files. BLAKE2b is as secure as SHA-256 and fast without special CPU
 * instructions. */
#include "tool.h"
#include <endian.h>
#include <stdint.h>
#include <sys/xattr.h>

/* Files of at least this size cache their digest in an extended attribute, so that the next build does not have to read
 * them. */
enum { REMEMBERED = 1 << 14 };
#define ATTRIBUTE "trusted.shoal.digest"

enum { PART = 128 };
struct state { uint64_t h[8], bytes; };
/* A cached digest, which is valid while the size and mtime are unchanged. Nothing else writes to the files that are
 * digested. */
struct memory { unsigned char digest[DIGEST_BYTES]; int64_t size, seconds, nanoseconds; };

static const uint64_t START[8] = {
  0x6a09e667f3bcc908, 0xbb67ae8584caa73b, 0x3c6ef372fe94f82b, 0xa54ff53a5f1d36f1,
  0x510e527fade682d1, 0x9b05688c2b3e6c1f, 0x1f83d9abfb41bd6b, 0x5be0cd19137e2179,
};
static const unsigned char ORDER[10][16] = {
  {0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15}, {14, 10, 4, 8, 9, 15, 13, 6, 1, 12, 0, 2, 11, 7, 5, 3},
  {11, 8, 12, 0, 5, 2, 15, 13, 10, 14, 3, 6, 7, 1, 9, 4}, {7, 9, 3, 1, 13, 12, 11, 14, 2, 6, 5, 10, 4, 0, 15, 8},
  {9, 0, 5, 7, 2, 4, 10, 15, 14, 1, 11, 12, 6, 8, 3, 13}, {2, 12, 6, 10, 0, 11, 8, 3, 4, 13, 7, 5, 15, 14, 1, 9},
  {12, 5, 1, 15, 14, 13, 4, 10, 0, 7, 6, 3, 9, 2, 8, 11}, {13, 11, 7, 14, 12, 1, 3, 9, 5, 0, 15, 4, 8, 6, 2, 10},
  {6, 15, 14, 9, 11, 3, 0, 8, 12, 2, 13, 7, 1, 4, 10, 5}, {10, 2, 8, 4, 7, 6, 1, 5, 15, 11, 9, 14, 3, 12, 13, 0},
};

#define TURN(x, n) ((x) >> (n) | (x) << (64 - (n)))
#define MIX(a, b, c, d, x, y) do { \
  a += b + (x); d ^= a; d = TURN(d, 32); c += d; b ^= c; b = TURN(b, 24); \
  a += b + (y); d ^= a; d = TURN(d, 16); c += d; b ^= c; b = TURN(b, 63); \
} while (0)
#define ROUND(o) do { \
  MIX(v[0], v[4], v[8], v[12], m[o[0]], m[o[1]]); MIX(v[1], v[5], v[9], v[13], m[o[2]], m[o[3]]); \
  MIX(v[2], v[6], v[10], v[14], m[o[4]], m[o[5]]); MIX(v[3], v[7], v[11], v[15], m[o[6]], m[o[7]]); \
  MIX(v[0], v[5], v[10], v[15], m[o[8]], m[o[9]]); MIX(v[1], v[6], v[11], v[12], m[o[10]], m[o[11]]); \
  MIX(v[2], v[7], v[8], v[13], m[o[12]], m[o[13]]); MIX(v[3], v[4], v[9], v[14], m[o[14]], m[o[15]]); \
} while (0)

/* Compresses one block. Its first `bytes` bytes are data and the rest is zero. */
static void add_part(struct state *s, const unsigned char *part, size_t bytes, bool is_last) {
  uint64_t v[16], m[16];
  s->bytes += bytes;
  memcpy(m, part, PART);
  for (int i = 0; i < 16; i++) m[i] = le64toh(m[i]);
  for (int i = 0; i < 8; i++) v[i] = s->h[i], v[i + 8] = START[i];
  v[12] ^= s->bytes;
  if (is_last) v[14] = ~v[14];
  ROUND(ORDER[0]); ROUND(ORDER[1]); ROUND(ORDER[2]); ROUND(ORDER[3]); ROUND(ORDER[4]); ROUND(ORDER[5]);
  ROUND(ORDER[6]); ROUND(ORDER[7]); ROUND(ORDER[8]); ROUND(ORDER[9]); ROUND(ORDER[0]); ROUND(ORDER[1]);
  for (int i = 0; i < 8; i++) s->h[i] ^= v[i] ^ v[i + 8];
}

static void digest_content(int file, unsigned char *digest) {
  static unsigned char buffer[1 << 18];
  struct state s = {.bytes = 0};
  memcpy(s.h, START, sizeof START);
  s.h[0] ^= 0x01010000 | DIGEST_BYTES;
  size_t held = 0;
  for (;;) {
    ssize_t n = read(file, buffer + held, sizeof buffer - held);
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) fail(FAILED, "cannot read a file: %s", strerror(errno));
    if (n == 0) break;
    held += (size_t)n;
    /* Hold back the last block, because it is final only if no more data follows. */
    size_t done = 0;
    for (; held - done > PART; done += PART) add_part(&s, buffer + done, PART, false);
    memmove(buffer, buffer + done, held -= done);
  }
  memset(buffer + held, 0, PART - held);
  add_part(&s, buffer, held, true);
  for (int i = 0; i < DIGEST_BYTES; i++) digest[i] = (unsigned char)(s.h[i / 8] >> 8 * (i % 8));
}

void digest_file(int file, const struct stat *s, unsigned char *digest) {
  struct memory found, now = {.size = s->st_size, .seconds = s->st_mtim.tv_sec, .nanoseconds = s->st_mtim.tv_nsec};
  if (s->st_size < REMEMBERED) {
    digest_content(file, digest);
    return;
  }
  if (fgetxattr(file, ATTRIBUTE, &found, sizeof found) == sizeof found && found.size == now.size &&
      found.seconds == now.seconds && found.nanoseconds == now.nanoseconds) {
    memcpy(digest, found.digest, DIGEST_BYTES);
    return;
  }
  digest_content(file, digest);
  memcpy(now.digest, digest, DIGEST_BYTES);
  /* This fails on read-only files, such as those of images. They are read again next time. */
  (void)fsetxattr(file, ATTRIBUTE, &now, sizeof now, 0);
}
