# Writes unique values to both databases, and lists the acknowledged ones in the directory that the web server serves.
export PGHOST=db PGUSER=postgres PGCONNECT_TIMEOUT=2
trap exit TERM
acknowledge() { echo "$value" >>"/acknowledged/$1" && sync "/acknowledged/$1"; }
while sleep 0.5; do
  value=$(cat /proc/sys/kernel/random/uuid)
  timeout 3 psql -q -v ON_ERROR_STOP=1 -c 'create table if not exists writes (value text)' \
    -c "insert into writes values ('$value')" 2>/dev/null && acknowledge postgres
  for member in redis1 redis2 redis3; do
    # Only a master accepts the write. It counts once both replicas have it, because Sentinel can promote either of them.
    case $(printf 'SADD writes %s\nWAIT 2 1000\n' "$value" | timeout 2 redis-cli -h $member 2>/dev/null | tr '\n' ' ') in
    '1 2 ') acknowledge redis; break ;;
    esac
  done
done
