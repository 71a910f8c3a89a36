/* getaddrinfo NAME: prints the IPv4 addresses of NAME, one per line. Tests link it with glibc and with musl. */
#include <arpa/inet.h>
#include <netdb.h>
#include <stdio.h>

int main(int argc, char **argv) {
  const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
  struct addrinfo *found;
  if (argc != 2 || getaddrinfo(argv[1], NULL, &hints, &found) != 0) return 1;
  for (const struct addrinfo *each = found; each != NULL; each = each->ai_next)
    if (each->ai_family == AF_INET) puts(inet_ntoa(((struct sockaddr_in *)each->ai_addr)->sin_addr));
  freeaddrinfo(found);
  return 0;
}
