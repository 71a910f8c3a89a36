#!/bin/bash
# Tests the size of a node, the OOM order and the CPU weights on cgroup v2, under the limit of a systemd slice.
# Requires checks.sh and web.tar in the same directory.
. ./checks.sh
container() { docker ps -qf "label=com.docker.swarm.service.name=$1" | grep .; }
pid() { docker inspect -f '{{.State.Pid}}' "$(container "$1")"; }
score() { cat "/proc/$1/oom_score_adj"; }
weight() { cat "/sys/fs/cgroup$(sed -n 's/^0:://p' "/proc/$(pid "$1")/cgroup")/cpu.weight"; }
problems() { curl -sS --unix-socket /run/shoal/shoal.sock http://shoal/problems; }
# dd keeps its buffer while nothing reads the pipe.
holder() { # holder NAME MIB ARGUMENT...
  docker service create -qd --name "$1" --no-resolve-image --restart-condition none "${@:3}" \
    sh -c "dd if=/dev/zero bs=$2M count=1 | { head -c 1 >/ready; sleep 9h; }"
}
holds() { docker exec "$(container "$1")" test -s /ready; }
is_killed() { same true "$(docker inspect -f '{{.State.OOMKilled}}' "$(container "$1")")"; }
is_spared() { same false "$(docker inspect -f '{{.State.OOMKilled}}' "$(container "$1")")"; }

machine
cp /opt/shoal/deploy/systemd/shoald.service /etc/systemd/system/
check 'the unit starts' systemctl start shoald
check 'the API answers' soon docker version
# Without KVM, a busy VM can delay heartbeats by several seconds.
check 'a cluster is created' docker swarm init --advertise-addr 10.0.2.15 --dispatcher-heartbeat 30s
check 'an image is loaded' sh -c 'docker load -qi web.tar && docker tag shoal-web:1 postgres:17'
check 'the slice gets a limit' systemctl set-property --runtime shoal.slice MemoryMax=600M MemorySwapMax=0
check 'the node reports that limit' soon prints $((600 << 20)) docker node inspect self -f '{{.Description.Resources.MemoryBytes}}'
check 'a database starts' holder db 250 --reserve-cpu 0.5 --mount type=volume,source=db,target=/data postgres:17
check 'a task with data starts' holder files 50 --label resources.cpu-shares=512 --mount type=volume,source=files,target=/data shoal-web:1
check 'a task without data starts' holder web 1 shoal-web:1
for name in db files web; do check "$name holds its memory" soon holds "$name"; done
check 'the tasks have their scores' same '0 350 700' "$(score "$(pid db)") $(score "$(pid files)") $(score "$(pid web)")"
for name in shoald manager containerd; do
  daemon=$([ $name = shoald ] && systemctl show -p MainPID --value shoald || cut -d ' ' -f 1 "/run/shoal/$name.pid")
  check "$name has a lower score" test "$(score "$daemon")" -lt 0
done
check 'the tasks have their CPU weights' same '150 50 100' "$(weight db) $(weight files) $(weight web)"

docker exec "$(container web)" tail /dev/zero >/dev/null 2>&1
check 'a leak without data loses its own process' soon is_killed web
for name in db files; do check "$name is spared" is_spared "$name"; done
check 'a problem names the node' soon prints '"node-out-of-memory"' problems
check 'and the largest users' prints 'db (25' problems
docker service rm web >/dev/null
docker exec "$(container files)" tail /dev/zero >/dev/null 2>&1
check 'a leak with data loses its own process' soon is_killed files
check 'the database is spared' is_spared db

check 'a task has a limit of its own' holder limited 100 --limit-memory 16m shoal-web:1
check 'a problem names that limit' soon prints '"memory-limit-reached"' problems
finish
