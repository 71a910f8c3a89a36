/* Changes files in ways that Node cannot.
 *   set PATH NAME HEX   Sets an extended attribute.
 *   unset PATH NAME     Removes an extended attribute if it exists.
 *   map PATH            Maps the file. For each byte on stdin, it stores the byte at the file's start and echoes it. */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/xattr.h>
#include <unistd.h>

int main(int argc, char **argv) {
  if (argc == 5 && strcmp(argv[1], "set") == 0) {
    unsigned char value[256];
    size_t bytes = 0;
    while (bytes < sizeof value && sscanf(argv[4] + 2 * bytes, "%2hhx", value + bytes) == 1) bytes++;
    return lsetxattr(argv[2], argv[3], value, bytes, 0) != 0;
  }
  if (argc == 4 && strcmp(argv[1], "unset") == 0) {
    lremovexattr(argv[2], argv[3]);
    return 0;
  }
  if (argc != 3) return 2;
  volatile char *page = mmap(NULL, 1, PROT_READ | PROT_WRITE, MAP_SHARED, open(argv[2], O_RDWR), 0);
  if (page == MAP_FAILED) return 1;
  for (char byte; read(0, &byte, 1) == 1;) {
    *page = byte;
    if (write(1, &byte, 1) != 1) return 1;
  }
  return 0;
}
