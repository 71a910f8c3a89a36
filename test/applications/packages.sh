#!/usr/bin/env bash
# Unpacks Debian's MariaDB and RabbitMQ into /var/cache/shoal/servers. Nothing is installed or started.
# Prints nothing if the programs already exist.
set -euo pipefail
support=$(dirname "$0")/../support
. "$support/cache.sh"

fetch() {
  bash "$support/unpack-packages.sh" --runnable "$1" bookworm mariadb-{server-core,client-core} \
    rabbitmq-server \
    erlang-{base,asn1,crypto,eldap,inets,mnesia,os-mon,parsetools,public-key,runtime-tools,ssl,syntax-tools,tools,xmerl}
}
runs() { "$1/usr/sbin/mariadbd" --no-defaults --version && [ -d "$1/usr/lib/rabbitmq" ]; }
cached servers fetch runs
