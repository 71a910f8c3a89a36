// A point-to-point link with a fixed delay, for kernels without netem.
//   delay-link NAME NAME DELAY_MS
// Creates two TUN devices and continues in the background. A packet sent on one device arrives on the other after DELAY_MS.
// The devices can be moved to other network namespaces. The process exits when either device is deleted.
#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

// A full queue drops packets, as a router does. At 40 ms and MTU 1280 it limits the link to about 500 Mbit/s.
enum { QUEUE_PACKETS = 2048, MAX_PACKET_BYTES = 2048 };

struct packet {
  int64_t due_ms;
  size_t length;
  char bytes[MAX_PACKET_BYTES];
};

struct queue {
  unsigned head, count;
  struct packet packets[QUEUE_PACKETS];
};

static struct queue queues[2];

static int64_t now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static int create_device(const char *name) {
  struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};
  if (strlen(name) >= IFNAMSIZ) errx(2, "device name %s is too long", name);
  memcpy(request.ifr_name, name, strlen(name));
  int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
  if (fd < 0 || ioctl(fd, TUNSETIFF, &request) < 0) err(1, "cannot create TUN device %s", name);
  return fd;
}

static void receive(int fd, struct queue *queue, int64_t due_ms) {
  static struct packet dropped;
  int is_full = queue->count == QUEUE_PACKETS;
  struct packet *packet = is_full ? &dropped : &queue->packets[(queue->head + queue->count) % QUEUE_PACKETS];
  ssize_t length = read(fd, packet->bytes, sizeof packet->bytes);
  if (length < 0 && errno != EAGAIN) err(1, "cannot read a packet");
  if (length <= 0 || is_full) return;
  packet->length = (size_t)length;
  packet->due_ms = due_ms;
  queue->count++;
}

// Sends the packets that are due. Returns the time until the next packet is due, or -1 if the queue is empty.
static int deliver(struct queue *queue, int fd) {
  for (; queue->count > 0; queue->count--, queue->head = (queue->head + 1) % QUEUE_PACKETS) {
    struct packet *packet = &queue->packets[queue->head];
    int64_t wait_ms = packet->due_ms - now_ms();
    if (wait_ms > 0) return (int)wait_ms;
    // EIO means that the device is down, so the packet is lost.
    if (write(fd, packet->bytes, packet->length) < 0 && errno != EIO && errno != EAGAIN) err(1, "cannot write a packet");
  }
  return -1;
}

int main(int argc, char **argv) {
  if (argc != 4) errx(2, "usage: delay-link NAME NAME DELAY_MS");
  int delay_ms = atoi(argv[3]);
  struct pollfd ends[2] = {{.fd = create_device(argv[1]), .events = POLLIN}, {.fd = create_device(argv[2]), .events = POLLIN}};
  if (daemon(0, 0) < 0) err(1, "cannot continue in the background");
  for (;;) {
    int timeout_ms = -1;
    for (int i = 0; i < 2; i++) {
      int wait_ms = deliver(&queues[i], ends[1 - i].fd);
      if (wait_ms >= 0 && (timeout_ms < 0 || wait_ms < timeout_ms)) timeout_ms = wait_ms;
    }
    if (poll(ends, 2, timeout_ms) < 0 && errno != EINTR) err(1, "cannot wait for packets");
    for (int i = 0; i < 2; i++) {
      if (ends[i].revents != 0) receive(ends[i].fd, &queues[i], now_ms() + delay_ms);
    }
  }
}
