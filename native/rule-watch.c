/* Prints a line when the nftables rules of this network namespace change.
 *
 * Usage: shoal-rule-watch OWN_TABLE...
 * - "lost" means that an OWN_TABLE was deleted or that notifications were missed.
 * - "changed" means that chains or rules of other tables changed.
 *
 * Each transaction prints at most one line, and "lost" takes precedence. Set elements are ignored. The program exits
 * when its output is closed. */
#define _GNU_SOURCE
#include "programs.h"
#include <errno.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netlink.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { MOST_TABLES = 8, BUFFER_BYTES = 4 << 20 };

static char **own;
static int own_count;
static bool gone[MOST_TABLES];
static bool others;

/* Returns the table name, which is the first attribute of table, chain and rule messages. */
static const char *table_of(const struct nlmsghdr *message) {
  const size_t head = NLMSG_LENGTH(sizeof(struct nfgenmsg));
  if (message->nlmsg_len < head + sizeof(struct nlattr)) return "";
  const struct nlattr *name = (const void *)((const char *)message + NLMSG_ALIGN(head));
  if ((name->nla_type & NLA_TYPE_MASK) != NFTA_TABLE_NAME || name->nla_len <= NLA_HDRLEN) return "";
  if (NLMSG_ALIGN(head) + name->nla_len > message->nlmsg_len) return "";
  const char *text = (const char *)name + NLA_HDRLEN;
  return memchr(text, 0, name->nla_len - NLA_HDRLEN) == NULL ? "" : text;
}

static int own_index(const char *table) {
  for (int i = 0; i < own_count; i++)
    if (strcmp(own[i], table) == 0) return i;
  return -1;
}

static void say(const char *word) {
  if (write(STDOUT_FILENO, word, strlen(word)) < 0) _exit(0);
}

static void end_of_transaction(void) {
  bool lost = false;
  for (int i = 0; i < own_count; i++) {
    lost |= gone[i];
    gone[i] = false;
  }
  if (lost) say("lost\n");
  else if (others) say("changed\n");
  others = false;
}

static void take(const struct nlmsghdr *message) {
  if (NFNL_SUBSYS_ID(message->nlmsg_type) != NFNL_SUBSYS_NFTABLES) return;
  const int kind = NFNL_MSG_TYPE(message->nlmsg_type);
  if (kind == NFT_MSG_NEWGEN) return end_of_transaction();
  if (kind != NFT_MSG_NEWTABLE && kind != NFT_MSG_DELTABLE && kind != NFT_MSG_NEWCHAIN && kind != NFT_MSG_DELCHAIN &&
      kind != NFT_MSG_NEWRULE && kind != NFT_MSG_DELRULE)
    return;
  const int index = own_index(table_of(message));
  if (index < 0) others = true;
  /* A table that is deleted and recreated in one transaction was only replaced. */
  else if (kind == NFT_MSG_DELTABLE) gone[index] = true;
  else if (kind == NFT_MSG_NEWTABLE) gone[index] = false;
}

int rule_watch_main(int count, char **words) {
  own = words + 1;
  own_count = count - 1 < MOST_TABLES ? count - 1 : MOST_TABLES;
  const int rules = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_NETFILTER);
  const int group = NFNLGRP_NFTABLES, bytes = BUFFER_BYTES;
  struct sockaddr_nl address = {.nl_family = AF_NETLINK};
  if (rules < 0 || bind(rules, (struct sockaddr *)&address, sizeof address) < 0 ||
      setsockopt(rules, SOL_NETLINK, NETLINK_ADD_MEMBERSHIP, &group, sizeof group) < 0) {
    perror("shoal-rule-watch: cannot watch firewall rules");
    return 1;
  }
  /* The buffer uses memory only while messages are queued. */
  setsockopt(rules, SOL_SOCKET, SO_RCVBUFFORCE, &bytes, sizeof bytes);
  static char buffer[1 << 16] __attribute__((aligned(NLMSG_ALIGNTO)));
  struct pollfd either[] = {{.fd = rules, .events = POLLIN}, {.fd = STDOUT_FILENO}};
  for (;;) {
    if (poll(either, 2, -1) < 0) {
      if (errno == EINTR) continue;
      return 1;
    }
    if (either[1].revents != 0) return 0;
    const ssize_t length = recv(rules, buffer, sizeof buffer, MSG_DONTWAIT);
    if (length < 0) {
      if (errno == ENOBUFS) say("lost\n");
      else if (errno != EAGAIN && errno != EINTR) return 1;
      continue;
    }
    unsigned left = length;
    for (const struct nlmsghdr *message = (void *)buffer; NLMSG_OK(message, left); message = NLMSG_NEXT(message, left))
      take(message);
  }
}
