/* Keeps one floating address on this host. It outlives shoald. agent/network/floating/README.md has the rules.
 *
 * Usage: shoal-address FILE ADDRESS LINK [OWN_ADDRESS [GATEWAY]]
 *
 * Without OWN_ADDRESS, a provider routes the address, and the program only configures it on LINK.
 * Each line on standard input is an order: "standby|hold|leave GENERATION CONFIRMED_MS". The last one stays in effect.
 * Each line on standard output is a report: "GENERATION STATE GATEWAY_IS_SILENT RIVAL_MAC".
 *
 * The program creates FILE. It exits if a successor replaces the file, and first releases the address if the file is removed. */
#define _GNU_SOURCE
#include "programs.h"
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <limits.h>
#include <net/if.h>
#include <netinet/icmp6.h>
#include <netinet/if_ether.h>
#include <netpacket/packet.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
#include <linux/capability.h>
#include <linux/rtnetlink.h>

enum {
  /* The kernel removes the address if this process stops renewing it. */
  LIFETIME_S = 3,
  /* A round asks the network, waits for the answers, acts, and then pauses. */
  ANSWER_MS = 100, PAUSE_MS = 800, JITTER_MS = 100,
  /* Without a confirmation, the address is taken only after other machines have been silent for this long. */
  QUIET_MS = 3000,
  /* Longer than a handover, and shorter than the ARP filter of agent/network/floating/handover.ts. */
  LINGER_MS = 45000,
  CARRIER_MISSES = 2, GATEWAY_MISSES = 3,
  LOOPBACK = 1, MAX_PACKETS = 256,
};
enum presence { ABSENT, LEASED, FOREIGN };

static int family, address_bytes, netlink, neighbors = -1, link_index;
static unsigned char address[16], own_address[16], gateway[16], own_mac[ETH_ALEN], gateway_mac[ETH_ALEN], rival_mac[ETH_ALEN];
static const unsigned char everyone[ETH_ALEN] = {255, 255, 255, 255, 255, 255};
static const char *link_name;
static bool has_gateway, is_held, is_input_open = true;
static int carrier_misses, gateway_misses;
static enum { NONE, STANDBY, HOLD, LEAVE } order;
static long long generation, ordered_at, confirmed_until, quiet_since, rival_until;
static volatile sig_atomic_t is_terminated;

static long long now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_BOOTTIME, &now);
  return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

static int fail(const char *action) {
  fprintf(stderr, "shoal-address: cannot %s: %s\n", action, strerror(errno));
  return 1;
}

static void append(struct nlmsghdr *message, int type, const void *value, size_t bytes) {
  const struct rtattr attribute = {.rta_type = type, .rta_len = RTA_LENGTH(bytes)};
  char *end = (char *)message + message->nlmsg_len;
  memcpy(end, &attribute, sizeof attribute);
  memcpy(end + sizeof attribute, value, bytes);
  message->nlmsg_len += RTA_SPACE(bytes);
}

/* Adds, renews or deletes the address on a link. Returns whether the kernel has accepted the request. */
static bool configure(int type, int index) {
  union { struct nlmsghdr head; char bytes[256]; } message = {.bytes = {0}};
  message.head = (struct nlmsghdr){.nlmsg_len = NLMSG_LENGTH(sizeof(struct ifaddrmsg)), .nlmsg_type = type, .nlmsg_flags = NLM_F_REQUEST | NLM_F_ACK};
  *(struct ifaddrmsg *)NLMSG_DATA(&message.head) = (struct ifaddrmsg){.ifa_family = family, .ifa_prefixlen = 8 * address_bytes, .ifa_index = index};
  append(&message.head, IFA_LOCAL, address, address_bytes);
  append(&message.head, IFA_ADDRESS, address, address_bytes);
  if (type == RTM_NEWADDR) {
    /* A deprecated IPv6 address is never the source of this host's own connections. Duplicate address detection would fail
     * whenever a move overlaps. */
    const struct ifa_cacheinfo lifetimes = {.ifa_valid = LIFETIME_S, .ifa_prefered = family == AF_INET ? LIFETIME_S : 0};
    const unsigned flags = family == AF_INET ? 0 : IFA_F_NODAD | IFA_F_NOPREFIXROUTE;
    char label[IFNAMSIZ];
    snprintf(label, sizeof label, "%.12s:sh", index == LOOPBACK ? "lo" : link_name);
    message.head.nlmsg_flags |= NLM_F_CREATE | NLM_F_REPLACE;
    append(&message.head, IFA_CACHEINFO, &lifetimes, sizeof lifetimes);
    append(&message.head, IFA_FLAGS, &flags, sizeof flags);
    if (family == AF_INET) append(&message.head, IFA_LABEL, label, strlen(label) + 1);
  }
  if (send(netlink, &message, message.head.nlmsg_len, 0) < 0 || recv(netlink, &message, sizeof message, 0) < 0) return false;
  errno = -((struct nlmsgerr *)NLMSG_DATA(&message.head))->error;
  return errno == 0;
}

/* An address with another prefix or a longer lifetime belongs to the host's own configuration. */
static enum presence presence_in(const struct nlmsghdr *message) {
  const struct ifaddrmsg *entry = NLMSG_DATA(message);
  bool is_same = false, is_short = false;
  int left = IFA_PAYLOAD(message);
  for (const struct rtattr *one = IFA_RTA(entry); RTA_OK(one, left); one = RTA_NEXT(one, left)) {
    if (one->rta_type == IFA_LOCAL || one->rta_type == IFA_ADDRESS) is_same |= memcmp(RTA_DATA(one), address, address_bytes) == 0;
    if (one->rta_type == IFA_CACHEINFO) is_short = ((const struct ifa_cacheinfo *)RTA_DATA(one))->ifa_valid <= LIFETIME_S;
  }
  if (!is_same || entry->ifa_family != family) return ABSENT;
  return is_short && entry->ifa_prefixlen == 8 * address_bytes ? LEASED : FOREIGN;
}

typedef struct { bool on_link, on_loopback, is_foreign; } placement;

static placement find_address(void) {
  const struct { struct nlmsghdr head; struct ifaddrmsg body; } request = {
    {.nlmsg_len = sizeof request, .nlmsg_type = RTM_GETADDR, .nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP}, {.ifa_family = family}};
  static union { struct nlmsghdr head; char bytes[32768]; } reply;
  placement found = {0};
  if (send(netlink, &request, sizeof request, 0) < 0) exit(fail("list the addresses"));
  for (;;) {
    int left = recv(netlink, &reply, sizeof reply, 0);
    if (left <= 0) exit(fail("list the addresses"));
    for (const struct nlmsghdr *one = &reply.head; NLMSG_OK(one, left); one = NLMSG_NEXT(one, left)) {
      if (one->nlmsg_type != RTM_NEWADDR) return found;
      const enum presence presence = presence_in(one);
      const int index = ((const struct ifaddrmsg *)NLMSG_DATA(one))->ifa_index;
      found.is_foreign |= presence == FOREIGN;
      found.on_link |= presence == LEASED && index == link_index;
      found.on_loopback |= presence == LEASED && index == LOOPBACK && link_index != LOOPBACK;
    }
  }
}

/* Reads the link again in every round, because a network manager can recreate it or change its MAC address. */
static bool has_carrier(void) {
  struct ifreq request = {0};
  snprintf(request.ifr_name, sizeof request.ifr_name, "%s", link_name);
  if (ioctl(netlink, SIOCGIFINDEX, &request) < 0) return false;
  if (request.ifr_ifindex != link_index && neighbors >= 0) {
    const struct sockaddr_ll link = {.sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ARP), .sll_ifindex = request.ifr_ifindex};
    const int result = family == AF_INET ? bind(neighbors, (const struct sockaddr *)&link, sizeof link)
                                         : setsockopt(neighbors, SOL_SOCKET, SO_BINDTODEVICE, link_name, strlen(link_name));
    if (result < 0) exit(fail("listen on the link"));
  }
  link_index = request.ifr_ifindex;
  if (ioctl(netlink, SIOCGIFHWADDR, &request) < 0) return false;
  memcpy(own_mac, request.ifr_hwaddr.sa_data, ETH_ALEN);
  return ioctl(netlink, SIOCGIFFLAGS, &request) == 0 && (request.ifr_flags & IFF_RUNNING);
}

/* In this file, a packet that cannot be sent is like one that the network loses. */
static void send_arp(const unsigned char *sender, const unsigned char *target, const unsigned char *destination) {
  struct ether_arp packet = {.ea_hdr = {htons(ARPHRD_ETHER), htons(ETH_P_IP), ETH_ALEN, 4, htons(ARPOP_REQUEST)}};
  struct sockaddr_ll to = {.sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ARP), .sll_ifindex = link_index, .sll_halen = ETH_ALEN};
  memcpy(packet.arp_sha, own_mac, ETH_ALEN);
  memcpy(packet.arp_spa, sender, 4);
  memcpy(packet.arp_tpa, target, 4);
  memcpy(to.sll_addr, destination, ETH_ALEN);
  sendto(neighbors, &packet, sizeof packet, 0, (const struct sockaddr *)&to, sizeof to);
}

/* A neighbor solicitation or advertisement with one option, which has a MAC address. */
typedef struct { unsigned char type, code, checksum[2], flags, reserved[3], target[16], option, option_words, mac[ETH_ALEN]; } discovery;
enum { OVERRIDE = 0x20 };

static void send_discovery(int type, const unsigned char *target, const unsigned char *destination) {
  const bool is_advert = type == ND_NEIGHBOR_ADVERT;
  discovery packet = {.type = type, .flags = is_advert ? OVERRIDE : 0, .option = is_advert ? ND_OPT_TARGET_LINKADDR : ND_OPT_SOURCE_LINKADDR, .option_words = 1};
  struct sockaddr_in6 to = {.sin6_family = AF_INET6, .sin6_scope_id = link_index};
  memcpy(packet.target, target, 16);
  memcpy(packet.mac, own_mac, ETH_ALEN);
  memcpy(&to.sin6_addr, destination, 16);
  sendto(neighbors, &packet, sizeof packet, 0, (const struct sockaddr *)&to, sizeof to);
}

static void announce(void) {
  const unsigned char all_nodes[16] = {0xff, 2, [15] = 1};
  if (family == AF_INET) send_arp(address, address, everyone);
  else send_discovery(ND_NEIGHBOR_ADVERT, address, all_nodes);
}

/* Asks who has an address. With `mac`, the question goes only to the machine that has answered before. */
static void ask(const unsigned char *target, const unsigned char *mac) {
  const unsigned char solicited[16] = {0xff, 2, [11] = 1, 0xff, target[13], target[14], target[15]};
  if (family == AF_INET) send_arp(own_address, target, mac ? mac : everyone);
  else send_discovery(ND_NEIGHBOR_SOLICIT, target, mac ? target : solicited);
}

/* A second link of this host on the same network also answers for the address. */
static bool is_own_mac(const unsigned char *mac) {
  struct ifaddrs *all;
  bool is_own = memcmp(mac, own_mac, ETH_ALEN) == 0;
  if (is_own || !is_held || getifaddrs(&all) < 0) return is_own;
  for (const struct ifaddrs *one = all; one != NULL; one = one->ifa_next)
    if (one->ifa_addr != NULL && one->ifa_addr->sa_family == AF_PACKET)
      is_own |= memcmp(((const struct sockaddr_ll *)one->ifa_addr)->sll_addr, mac, ETH_ALEN) == 0;
  freeifaddrs(all);
  return is_own;
}

/* Reads the waiting packets. Returns whether another machine has claimed the address. */
static bool read_packets(void) {
  bool has_rival = false;
  for (int count = 0; neighbors >= 0 && count < MAX_PACKETS; count++) {
    union { discovery advert; struct ether_arp arp; } packet = {0};
    const ssize_t length = recv(neighbors, &packet, sizeof packet, 0);
    if (length < 0) break;
    if (length < (family == AF_INET ? (ssize_t)sizeof packet.arp : (ssize_t)sizeof(struct nd_neighbor_advert))) continue;
    const unsigned char *claimed = family == AF_INET ? packet.arp.arp_spa : packet.advert.target;
    const unsigned char *mac = family == AF_INET ? packet.arp.arp_sha : packet.advert.mac;
    if (has_gateway && memcmp(claimed, gateway, address_bytes) == 0) {
      gateway_misses = 0;
      memcpy(gateway_mac, mac, ETH_ALEN);
    }
    if (memcmp(claimed, address, address_bytes) != 0 || is_own_mac(mac)) continue;
    memcpy(rival_mac, mac, ETH_ALEN);
    quiet_since = now_ms();
    rival_until = quiet_since + QUIET_MS;
    has_rival = true;
  }
  return has_rival;
}

/* Reads the waiting orders. Returns whether the last one needs an action before the next round. */
static bool read_orders(void) {
  static char line[64];
  static size_t length;
  const long long before = generation, was_confirmed = now_ms() < confirmed_until;
  const unsigned earlier = order;
  char input[4096], verb[8];
  const ssize_t count = read(STDIN_FILENO, input, sizeof input);
  if (count <= 0) is_input_open = false;
  for (ssize_t at = 0; at < count; at++) {
    if (input[at] != '\n') {
      if (length < sizeof line - 1) line[length++] = input[at];
      continue;
    }
    long long number, confirmed_ms;
    line[length] = '\0';
    length = 0;
    if (sscanf(line, "%7s %15lld %9lld", verb, &number, &confirmed_ms) != 3) continue;
    order = strcmp(verb, "hold") == 0 ? HOLD : strcmp(verb, "leave") == 0 ? LEAVE : STANDBY;
    generation = number;
    confirmed_until = order == HOLD ? now_ms() + confirmed_ms : 0;
  }
  if (order != earlier) ordered_at = now_ms();
  return order != earlier || generation != before || (!was_confirmed && now_ms() < confirmed_until);
}

/* Waits for up to `delay_ms`. Returns early for a new order, and if `is_alert`, for a rival of this holder. */
static void listen_for(int delay_ms, bool is_alert) {
  const long long until = now_ms() + delay_ms;
  for (long long left = delay_ms; left > 0 && !is_terminated; left = until - now_ms()) {
    struct pollfd either[] = {{.fd = is_input_open ? STDIN_FILENO : -1, .events = POLLIN}, {.fd = neighbors, .events = POLLIN}};
    if (poll(either, 2, left) <= 0) continue;
    if (either[0].revents != 0 && read_orders()) return;
    if (read_packets() && is_alert && is_held) return;
  }
}

static void report(const char *state) {
  static char last[96];
  char line[sizeof last], rival[18] = "-";
  const unsigned char *m = rival_mac;
  if (order == HOLD && now_ms() < rival_until) snprintf(rival, sizeof rival, "%02x:%02x:%02x:%02x:%02x:%02x", m[0], m[1], m[2], m[3], m[4], m[5]);
  const int length = snprintf(line, sizeof line, "%lld %s %d %s\n", generation, state, gateway_misses > GATEWAY_MISSES, rival);
  if (strcmp(line, last) != 0 && write(STDOUT_FILENO, line, length) == length) strcpy(last, line);
}

/* Brings the address in line with the order. Returns the state for the report. */
static const char *reconcile(void) {
  const placement found = find_address();
  const long long now = now_ms();
  const bool is_cut = carrier_misses >= CARRIER_MISSES;
  if (is_cut) quiet_since = now;
  const bool is_free = now >= rival_until && (found.on_link || now - quiet_since >= QUIET_MS);
  const bool is_wanted = order != STANDBY && !is_cut && !found.is_foreign;
  const bool holds = is_wanted && (neighbors < 0 || now < confirmed_until || is_free);
  const bool lingers = is_wanted && !holds && order == LEAVE && now - ordered_at < LINGER_MS;
  /* The address is added before it is deleted, so that open connections never lack it. */
  const bool is_added = (holds || lingers) && configure(RTM_NEWADDR, holds ? link_index : LOOPBACK);
  if (!holds && found.on_link) configure(RTM_DELADDR, link_index);
  if (!lingers && found.on_loopback) configure(RTM_DELADDR, LOOPBACK);
  is_held = holds && is_added;
  if (is_held && neighbors >= 0) announce();
  if (found.is_foreign) return "foreign";
  if (is_cut) return "no-carrier";
  if (!holds && !lingers) return "idle";
  return !is_added ? "rejected" : holds ? "held" : "lingering";
}

static int open_neighbors(void) {
  if (family == AF_INET) return socket(AF_PACKET, SOCK_DGRAM | SOCK_NONBLOCK, 0);
  const int raw = socket(AF_INET6, SOCK_RAW | SOCK_NONBLOCK, IPPROTO_ICMPV6), hops = 255, off = 0;
  struct icmp6_filter filter;
  ICMP6_FILTER_SETBLOCKALL(&filter);
  ICMP6_FILTER_SETPASS(ND_NEIGHBOR_ADVERT, &filter);
  const bool has_failed = raw < 0 || setsockopt(raw, IPPROTO_ICMPV6, ICMP6_FILTER, &filter, sizeof filter) < 0 ||
    setsockopt(raw, IPPROTO_IPV6, IPV6_MULTICAST_HOPS, &hops, sizeof hops) < 0 ||
    setsockopt(raw, IPPROTO_IPV6, IPV6_UNICAST_HOPS, &hops, sizeof hops) < 0 ||
    setsockopt(raw, IPPROTO_IPV6, IPV6_MULTICAST_LOOP, &off, sizeof off) < 0;
  return has_failed ? -1 : raw;
}

/* Replaces the file of an earlier instance. The descriptor stays open, so that no successor's file gets the same inode. */
static int take_over(const char *path, struct stat *created) {
  char temporary[PATH_MAX];
  snprintf(temporary, sizeof temporary, "%s.XXXXXX", path);
  const int file = mkstemp(temporary);
  return file < 0 || fstat(file, created) < 0 ? -1 : rename(temporary, path);
}

static int drop_capabilities(void) {
  struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
  const unsigned needed = 1U << CAP_NET_ADMIN | 1U << CAP_NET_RAW;
  struct __user_cap_data_struct kept[_LINUX_CAPABILITY_U32S_3] = {{.effective = needed, .permitted = needed}};
  return syscall(SYS_capset, &header, kept);
}

static void terminate(int number) { is_terminated = number; }

int address_main(int count, char **words) {
  family = count > 2 && strchr(words[2], ':') != NULL ? AF_INET6 : AF_INET;
  address_bytes = family == AF_INET ? 4 : 16;
  has_gateway = count == 6;
  if (count < 4 || count > 6 || inet_pton(family, words[2], address) != 1 || (count > 4 && inet_pton(family, words[4], own_address) != 1) ||
      (has_gateway && inet_pton(family, words[5], gateway) != 1)) {
    fputs("usage: shoal-address FILE ADDRESS LINK [OWN_ADDRESS [GATEWAY]]\n", stderr);
    return 2;
  }
  link_name = words[3];
  if ((netlink = socket(AF_NETLINK, SOCK_RAW, NETLINK_ROUTE)) < 0) return fail("open a netlink socket");
  if (count > 4 && (neighbors = open_neighbors()) < 0) return fail("open a socket for neighbor discovery");
  /* An earlier instance keeps its order until this one has its own. */
  while (order == NONE && is_input_open) read_orders();
  if (order == NONE) return 0;
  struct stat created, named;
  if (take_over(words[1], &created) < 0) return fail("create the instance's file");
  /* Busy containers must not delay a renewal. A host that forbids the priority only loses that protection. */
  setpriority(PRIO_PROCESS, 0, -10);
  if (fcntl(STDOUT_FILENO, F_SETFL, O_NONBLOCK) < 0 || chdir("/") < 0 || drop_capabilities() < 0) return fail("drop privileges");
  signal(SIGPIPE, SIG_IGN);
  signal(SIGTERM, terminate);
  srand(created.st_ino ^ created.st_mtim.tv_nsec);
  quiet_since = now_ms();
  for (;;) {
    carrier_misses = has_carrier() ? 0 : carrier_misses + (carrier_misses < CARRIER_MISSES);
    if (has_gateway) {
      static const unsigned char unknown[ETH_ALEN];
      const bool is_known = gateway_misses == 0 && (family == AF_INET6 || memcmp(gateway_mac, unknown, ETH_ALEN) != 0);
      ask(gateway, is_known ? gateway_mac : NULL);
      gateway_misses += gateway_misses <= GATEWAY_MISSES;
    }
    /* The question prevents an announcement by a former holder that has just been resumed or reconnected. */
    if (neighbors >= 0 && order != STANDBY && now_ms() >= confirmed_until) ask(address, NULL);
    listen_for(ANSWER_MS, false);
    read_packets();
    const bool exists = stat(words[1], &named) == 0;
    if (exists && named.st_ino != created.st_ino) return 0;
    if (!exists || is_terminated) break;
    report(reconcile());
    listen_for(PAUSE_MS + rand() % JITTER_MS, true);
  }
  order = STANDBY;
  reconcile();
  return 0;
}
