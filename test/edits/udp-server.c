// udp-server PORT
// Responds to each datagram with the host name. BusyBox has no UDP server.
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

int main(int count, char **arguments) {
  if (count != 2) return 2;
  char name[256] = "", request[1];
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(atoi(arguments[1]))};
  struct sockaddr *peer = (struct sockaddr *)&address;
  int server = socket(AF_INET, SOCK_DGRAM, 0);
  if (gethostname(name, sizeof name - 1) != 0 || bind(server, peer, sizeof address) != 0) return 1;
  for (;;) {
    socklen_t size = sizeof address;
    if (recvfrom(server, request, sizeof request, 0, peer, &size) >= 0)
      sendto(server, name, strlen(name), 0, peer, size);
  }
}
