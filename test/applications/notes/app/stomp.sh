# stomp.sh [VALUE]
# Publishes a persistent message, and waits for RabbitMQ's confirmation. Without a value, prints the queue's messages to
# descriptor 3 and leaves them in the queue. Standard input and output are the connection.
value=${1:-end-$(cat /proc/sys/kernel/random/uuid)}
printf 'CONNECT\nlogin:guest\npasscode:guest\n\n\0'
printf 'SEND\ndestination:/queue/notes\npersistent:true\nreceipt:1\n\n%s\n\0' "$value"
[ -n "$1" ] || printf 'SUBSCRIBE\nid:1\ndestination:/queue/notes\nack:client\n\n\0'
while read -r line; do
  [ -n "$1" ] || echo "$line" >&3
  case ${1:+write}:$line in write:receipt-id:1 | ":$value") exit 0 ;; esac
done
exit 1
