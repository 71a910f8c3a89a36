#!/bin/sh
# check-machine.sh [DIRECTORY...]
# Checks that this machine can run a local cluster, and changes nothing. Otherwise, prints the reason and the remedy, and
# exits with 1. Containers must be able to keep their files in the cluster's state directory and in each DIRECTORY.
PATH=$PATH:/usr/sbin:/sbin
refuse() { printf 'This machine cannot run a cluster, because %s.\n%s\n' "$1" "$2" >&2; exit 1; }
state=${SHOAL_LOCAL_STATE:-/var/lib/shoal-local}
in_container="In a container, start it with \"--privileged --cgroupns host --volume $state --volume /tmp\". Otherwise, use a virtual machine."

[ "$(uname -s)" = Linux ] || refuse "it runs $(uname -s), and containers need Linux" \
  'Use a Debian virtual machine or server. On this machine, "npm run install-client" installs the client, and "npm ci && npm run test:unit" runs the unit tests.'
as_root='Run it again with sudo.'
case ${npm_config_user_agent:-} in
npm/[78].*) as_root="$as_root This version of npm runs scripts as the directory's owner, so also clone as root, or install npm 9 or later." ;;
esac
[ "$(id -u)" = 0 ] || refuse 'the command does not run as root' "$as_root"
command -v unshare >/dev/null || refuse 'it has no "unshare" command' 'Install the package util-linux.'
error=$(unshare --net --mount --pid --uts --fork --mount-proc true 2>&1) ||
  refuse "it does not allow new namespaces ($error)" "$in_container"
read -r _ _ users </proc/self/uid_map
[ "${users:-4294967295}" = 4294967295 ] ||
  refuse 'the command runs in a user namespace, as in a rootless or unprivileged container' "$in_container"

cgroups=/sys/fs/cgroup
[ -w $cgroups/cgroup.procs ] || [ -w $cgroups/freezer/cgroup.procs ] || refuse "$cgroups is not writable" "$in_container"
# Only the real root of cgroup v2 can have both processes and controllers for its children. It has no cgroup.type.
if [ -e $cgroups/cgroup.type ] && read -r _ <$cgroups/cgroup.procs; then
  refuse "$cgroups is a container's own cgroup, which cannot delegate its controllers" "$in_container"
fi

for directory in "$state" "$@"; do
  existing=$directory
  while [ ! -e "$existing" ]; do existing=$(dirname "$existing"); done
  variable=SHOAL_LOCAL_STATE
  [ "$directory" = "$state" ] || variable=TMPDIR
  type=$(stat -f -L -c %T "$existing")
  case $type in overlay* | nfs* | v9fs | fuse* | ecryptfs)
    refuse "$directory is on a file system of type $type, which cannot hold the overlay file systems of containers" \
      "Mount a volume there, as with \"--volume $directory\" for a container, or set $variable to a directory on ext4 or XFS." ;;
  esac
done
