const SCOPE = 'shoal-containers.scope';
/** Leaf cgroup for containerd and its shims. A cgroup whose children have limits cannot contain processes itself. */
const DAEMONS = 'daemons';
/** Parent cgroup for hosts without systemd and for cgroup v1, where nothing else manages this path. */
const PLAIN_PARENT = '/shoal';

// Shell script that moves itself into the leaf cgroup for containerd and its shims. $0 is the cgroup of the systemd
// scope. The leaf gets the maximum CPU weight, because 100 busy containers would otherwise leave it 1% of the CPU.
const ENTER = `cd "/sys/fs/cgroup$0" && mkdir -p ${DAEMONS} && echo $$ >${DAEMONS}/cgroup.procs &&
echo +cpu >cgroup.subtree_control && echo 10000 >${DAEMONS}/cpu.weight
unset ENTER; cd / && exec "$@"`;
const START = `group=$(systemctl show --property=ControlGroup --value ${SCOPE}) || exec "$@"
[ -z "$group" ] || exec sh -c "$ENTER" "$group" "$@"
exec systemd-run --scope --quiet --collect --unit=${SCOPE} --slice=shoal.slice \\
  --description='Containers that shoald runs' --property=Delegate=yes --property=TasksMax=infinity \\
  --property=Before=shoald.service --property=TimeoutStopSec=10 \\
  sh -c 'exec sh -c "$ENTER" "$(sed -n s/^0:://p /proc/self/cgroup)" "$@"' sh "$@"`;

/**
 * Wraps the containerd command so that it runs in a systemd scope. Containers share the scope, which exists as long as
 * any of them runs.
 *
 * On cgroup v2, systemd owns every cgroup that it has not delegated, including the root. shoald's own unit is
 * unsuitable because systemd cannot restart a service whose child cgroups have limits, and because `systemctl kill`
 * would also kill the shims. The slice is a sibling of system.slice, so containers and host services get equal CPU
 * shares.
 */
export function inContainersScope(argv: readonly string[]): [string, ...string[]] {
  return ['env', `ENTER=${ENTER}`, 'sh', '-c', START, 'sh', ...argv];
}

/**
 * Returns the parent cgroup for containers, given the contents of containerd's /proc/PID/cgroup. It is
 * `PLAIN_PARENT` if containerd does not run in the scope.
 */
export function containersParent(cgroups: string): string {
  const group = /^0::(.*)$/m.exec(cgroups)?.[1] ?? '';
  const end = `/${SCOPE}/${DAEMONS}`;
  return group.endsWith(end) ? group.slice(0, -DAEMONS.length - 1) : PLAIN_PARENT;
}
