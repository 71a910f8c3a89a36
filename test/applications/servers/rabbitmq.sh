#!/bin/sh -e
# RabbitMQ keeps its data in /var/lib/rabbitmq/mnesia/rabbit@HOSTNAME.
if [ "$(id -u)" = 0 ]; then
  chown -R rabbitmq:rabbitmq /var/lib/rabbitmq
  exec su -p rabbitmq -c 'exec "$0" "$@"' -- "$0" "$@"
fi
exec "$@"
