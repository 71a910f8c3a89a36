# Runs one Redis member and its Sentinel. Both rewrite their configuration files, which are in the volume.
name=redis$(hostname | tail -c 2)
cd /data
if [ ! -e sentinel.conf ]; then
  printf '%s\n' 'appendonly yes' 'appendfsync always' 'protected-mode no' 'dir /data' 'save ""' 'repl-diskless-sync-delay 0' \
    "replica-announce-ip $name" 'min-replicas-to-write 1' >redis.conf
  [ "$name" = redis1 ] || echo 'replicaof redis1 6379' >>redis.conf
  printf '%s\n' 'protected-mode no' 'sentinel resolve-hostnames yes' 'sentinel announce-hostnames yes' "sentinel announce-ip $name" \
    'sentinel monitor shop redis1 6379 2' 'sentinel down-after-milliseconds shop 5000' 'sentinel failover-timeout shop 5000' >sentinel.conf
  # Sentinel discovers replicas only every 10 s, and an earlier failover would not reconfigure an undiscovered one.
  printf 'sentinel known-replica shop %s 6379\n' redis2 redis3 >>sentinel.conf
  sync
fi
trap 'kill $server $sentinel; wait; exit' TERM
redis-server redis.conf & server=$!
# Sentinel exits if it cannot resolve the names in its configuration.
for member in redis1 redis2 redis3; do until nslookup -type=a $member. >/dev/null; do sleep 1; done; done
redis-server sentinel.conf --sentinel & sentinel=$!
wait
