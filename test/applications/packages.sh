#!/usr/bin/env bash
# Unpacks Debian's MariaDB and RabbitMQ into /var/cache/shoal/servers. Nothing is installed or started.
# Prints nothing if the programs already exist.
set -euo pipefail
support=$(dirname "$0")/../support
. "$support/cache.sh"

fetch() {
  bash "$support/unpack-packages.sh" "$1" bookworm mariadb-{server-core,client-core} \
    libaio1 libedit2 libbsd0 libncurses6 libnuma1 libpcre2-8-0 liburing2 rabbitmq-server \
    erlang-{base,asn1,crypto,eldap,inets,mnesia,os-mon,parsetools,public-key,runtime-tools,ssl,syntax-tools,tools,xmerl}
}
runs() {
  LD_LIBRARY_PATH=$(echo "$1"/{usr/,}lib/*-linux-gnu* | tr ' ' :) "$1/usr/sbin/mariadbd" --no-defaults --version &&
    [ -d "$1/usr/lib/rabbitmq" ]
}
cached servers fetch runs
