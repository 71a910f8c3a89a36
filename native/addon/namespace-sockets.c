/* Creates sockets in other network namespaces. agent/network/kernel/io/namespace-sockets.ts documents the functions.
 * This code never reads from a socket, so it does not handle data from containers. */
#define _GNU_SOURCE
#include "addon.h"
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netlink.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <netinet/in.h>
#include <pthread.h>
#include <sched.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

/* The order matches KINDS in namespace-sockets.ts. */
enum kind { UDP_LISTENER, TCP_LISTENER, UDP_CLIENT, TCP_CLIENT, NETFILTER, ROUTE, SOCK_DIAG, LINK, UDP_SERVER };
enum { FIXED_ARGUMENTS = 3, MAX_SOCKETS = 4, SOCKET_FLAGS = SOCK_NONBLOCK | SOCK_CLOEXEC };

union address {
  struct sockaddr any;
  struct sockaddr_in v4;
  struct sockaddr_in6 v6;
  struct sockaddr_nl netlink;
};

struct request {
  char namespace[256];
  /* An IP address, or the name of a link. */
  char host[64];
  union address address;
  size_t count;
  int32_t kinds[MAX_SOCKETS];
  int sockets[MAX_SOCKETS];
  int error;
};

static int enable(int fd, int level, int option) {
  const int on = 1;
  return setsockopt(fd, level, option, &on, sizeof on);
}

static int bind_listener(int fd, union address address) {
  /* With route_localnet, neighbors could reach a loopback address through another interface. */
  if (setsockopt(fd, SOL_SOCKET, SO_BINDTODEVICE, "lo", 3) < 0 || enable(fd, IPPROTO_IP, IP_FREEBIND) < 0) return -1;
  if (bind(fd, &address.any, sizeof address) == 0) return 0;
  if (errno != EADDRINUSE) return -1;
  address.v4.sin_port = 0;
  return bind(fd, &address.any, sizeof address);
}

/* The socket receives the link's ARP frames. It omits requests, because those of many hosts could fill its buffer. */
static int bind_link(int fd, const char *name) {
  struct sock_filter rules[] = {
    BPF_STMT(BPF_LD | BPF_H | BPF_ABS, ETH_HLEN + offsetof(struct arphdr, ar_op)),
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ARPOP_REQUEST, 0, 1),
    BPF_STMT(BPF_RET | BPF_K, 0),
    BPF_STMT(BPF_RET | BPF_K, ETH_ZLEN),
  };
  const struct sock_fprog filter = {.len = sizeof rules / sizeof *rules, .filter = rules};
  const struct sockaddr_ll link = {.sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ARP), .sll_ifindex = if_nametoindex(name)};
  if (link.sll_ifindex == 0 || setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter) < 0) return -1;
  return bind(fd, (const struct sockaddr *)&link, sizeof link);
}

static int create_socket(enum kind kind, int family) {
  switch (kind) {
  case UDP_LISTENER:
  case UDP_CLIENT:
  case UDP_SERVER:
    return socket(family, SOCK_DGRAM | SOCKET_FLAGS, 0);
  case TCP_LISTENER:
  case TCP_CLIENT:
    return socket(family, SOCK_STREAM | SOCKET_FLAGS, 0);
  case NETFILTER:
    return socket(AF_NETLINK, SOCK_RAW | SOCKET_FLAGS, NETLINK_NETFILTER);
  case ROUTE:
    return socket(AF_NETLINK, SOCK_RAW | SOCKET_FLAGS, NETLINK_ROUTE);
  case SOCK_DIAG:
    return socket(AF_NETLINK, SOCK_RAW | SOCKET_FLAGS, NETLINK_SOCK_DIAG);
  case LINK:
    return socket(AF_PACKET, SOCK_RAW | SOCKET_FLAGS, 0);
  }
  errno = EINVAL;
  return -1;
}

static int set_up_socket(int fd, enum kind kind, const struct request *request) {
  const union address *address = &request->address;
  union address unspecified = {.v6 = {.sin6_family = address->any.sa_family}};
  switch (kind) {
  case UDP_LISTENER:
    return bind_listener(fd, *address);
  case TCP_LISTENER:
    return enable(fd, SOL_SOCKET, SO_REUSEADDR) < 0 ? -1 : bind_listener(fd, *address);
  case UDP_CLIENT:
    /* Node sets SO_REUSEADDR on the socket. If it were bound after that, two sockets could get the same port. */
    return bind(fd, &unspecified.any, sizeof unspecified);
  case UDP_SERVER:
    return enable(fd, IPPROTO_IP, IP_FREEBIND) < 0 ? -1 : bind(fd, &address->any, sizeof *address);
  case TCP_CLIENT:
    return connect(fd, &address->any, sizeof *address) == 0 || errno == EINPROGRESS ? 0 : -1;
  case NETFILTER:
  case ROUTE:
  case SOCK_DIAG:
    unspecified.any.sa_family = AF_NETLINK;
    return bind(fd, &unspecified.any, sizeof unspecified.netlink);
  case LINK:
    return bind_link(fd, request->host);
  }
  return -1;
}

/* Runs in a thread that exits afterwards. Node's own threads must never leave the host's namespace, even briefly,
 * because other processes refer to that namespace by shoald's process id. */
static void *create_sockets(void *argument) {
  struct request *request = argument;
  const int namespace = open(request->namespace, O_RDONLY | O_CLOEXEC);
  if (namespace < 0 || setns(namespace, CLONE_NEWNET) < 0) request->error = errno;
  if (namespace >= 0) close(namespace);
  size_t created = 0;
  while (request->error == 0 && created < request->count) {
    const enum kind kind = request->kinds[created];
    const int fd = create_socket(kind, request->address.any.sa_family);
    if (fd >= 0) request->sockets[created++] = fd;
    if (fd < 0 || set_up_socket(fd, kind, request) < 0) request->error = errno;
  }
  while (request->error != 0 && created > 0) close(request->sockets[--created]);
  return NULL;
}

static int parse_request(napi_env env, napi_callback_info info, struct request *request) {
  napi_value arguments[FIXED_ARGUMENTS + MAX_SOCKETS];
  size_t count = FIXED_ARGUMENTS + MAX_SOCKETS, length;
  char *host = request->host;
  int32_t port;
  if (napi_get_cb_info(env, info, &count, arguments, NULL, NULL) != 0 || count <= FIXED_ARGUMENTS ||
      count > FIXED_ARGUMENTS + MAX_SOCKETS ||
      napi_get_value_string_utf8(env, arguments[0], request->namespace, sizeof request->namespace, &length) != 0 ||
      length == sizeof request->namespace - 1 ||
      napi_get_value_string_utf8(env, arguments[1], host, sizeof request->host, NULL) != 0 ||
      napi_get_value_int32(env, arguments[2], &port) != 0)
    return -1;
  request->count = count - FIXED_ARGUMENTS;
  for (size_t i = 0; i < request->count; i++)
    if (napi_get_value_int32(env, arguments[FIXED_ARGUMENTS + i], &request->kinds[i]) != 0) return -1;
  if (request->kinds[0] == LINK) return 0;
  union address *address = &request->address;
  if (inet_pton(AF_INET, host, &address->v4.sin_addr) == 1) address->any.sa_family = AF_INET;
  else if (inet_pton(AF_INET6, host, &address->v6.sin6_addr) == 1) address->any.sa_family = AF_INET6;
  else return -1;
  address->v4.sin_port = htons(port); /* The port has the same offset in both families. */
  return 0;
}

napi_value open_sockets(napi_env env, napi_callback_info info) {
  struct request request = {.address.v6 = {0}};
  if (parse_request(env, info, &request) < 0) return number(env, -EINVAL);
  pthread_t thread;
  const int error = pthread_create(&thread, NULL, create_sockets, &request);
  if (error != 0) return number(env, -error);
  pthread_join(thread, NULL);
  if (request.error != 0) return number(env, -request.error);
  napi_value sockets = NULL;
  napi_create_array(env, &sockets);
  for (size_t i = 0; i < request.count; i++) napi_set_element(env, sockets, i, number(env, request.sockets[i]));
  return sockets;
}

/* Node cannot poll a netlink socket. One thread polls all of them and writes the numbers of readable ones to a pipe. */
static int watched = -1, reports[2];

static void *report_readable(void *unused) {
  (void)unused;
  for (;;) {
    struct epoll_event event;
    if (epoll_wait(watched, &event, 1, -1) != 1) continue;
    const int32_t fd = event.data.fd;
    while (write(reports[1], &fd, sizeof fd) < 0)
      if (errno != EINTR) return NULL;
  }
}

napi_value start_watcher(napi_env env, napi_callback_info info) {
  (void)info;
  if (pipe2(reports, O_CLOEXEC) < 0) return number(env, -errno);
  pthread_t thread;
  watched = epoll_create1(EPOLL_CLOEXEC);
  const int error = watched < 0 ? errno : pthread_create(&thread, NULL, report_readable, NULL);
  if (error == 0) return number(env, reports[0]);
  if (watched >= 0) close(watched);
  close(reports[0]);
  close(reports[1]);
  return number(env, -error);
}

napi_value watch_nftables(napi_env env, napi_callback_info info) {
  napi_value argument;
  size_t count = 1;
  int32_t fd;
  if (napi_get_cb_info(env, info, &count, &argument, NULL, NULL) != 0 || napi_get_value_int32(env, argument, &fd) != 0)
    return number(env, -EINVAL);
  const int group = NFNLGRP_NFTABLES;
  struct epoll_event event = {.events = EPOLLIN | EPOLLONESHOT, .data.fd = fd};
  if (epoll_ctl(watched, EPOLL_CTL_MOD, fd, &event) == 0) return number(env, 0);
  if (setsockopt(fd, SOL_NETLINK, NETLINK_ADD_MEMBERSHIP, &group, sizeof group) < 0 || epoll_ctl(watched, EPOLL_CTL_ADD, fd, &event) < 0)
    return number(env, -errno);
  return number(env, 0);
}
