#!/bin/bash
# Runs the differential tests, which compare Shoal with dockerd, on cgroup v2. Arguments are passed to ava.
# Requires checks.sh and test-programs.tar (dockerd and the Docker clients from /var/cache/shoal) in the same directory.
. ./checks.sh
export SHOAL_TEST_TALLY=/root/tally PATH=/opt/shoal/node_modules/.bin:$PATH

machine
check 'the host uses cgroup v2' test -e /sys/fs/cgroup/cgroup.controllers
[ -d /var/cache/shoal ] || { mkdir /var/cache/shoal && tar -C /var/cache/shoal -xf test-programs.tar; }
# The test hosts mount their own file over this one.
[ -e /etc/resolv.conf ] || echo 'nameserver 127.0.0.1' >/etc/resolv.conf
# The table of flags limits the I/O of /dev/loop0.
modprobe loop
: >$SHOAL_TEST_TALLY
(cd /opt/shoal && ava --config test/differential/ava.config.js --timeout 30m "$@") >"$OUT/differential.log" 2>&1 &
tail -n +1 -f --pid=$! $SHOAL_TEST_TALLY | sed -u -n 's/^ok /ok    /p; s/^not ok /FAIL  /p; s/^\(skipped\|took\) /      &/p'
wait $! && exit
cat "$OUT/differential.log"
grep -q '^not ok ' $SHOAL_TEST_TALLY || echo 'FAIL  ava did not finish'
exit 1
