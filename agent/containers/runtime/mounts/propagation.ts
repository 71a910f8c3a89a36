/** A host mount point from mountinfo, with its options and its propagation tags, such as `shared` or `master`. */
type HostMount = Readonly<{ target: string; options: readonly string[]; peers: readonly string[] }>;

/**
 * Maps each propagation mode to mountinfo tags. To support the mode, the host mount of the source must have at least
 * one of the tags.
 */
const REQUIRED_PROPAGATION: Readonly<Record<string, readonly string[]>> = {
  shared: ['shared'],
  rshared: ['shared'],
  slave: ['shared', 'master'],
  rslave: ['shared', 'master'],
};

/**
 * Returns Docker's error message if the mount that contains `source` does not support the requested propagation.
 * `mountinfo` is the contents of /proc/self/mountinfo.
 */
export function propagationProblem(
  source: string,
  propagation: string,
  mountinfo: string,
): string | undefined {
  const needed = REQUIRED_PROPAGATION[propagation];
  if (needed === undefined) return undefined;
  const { target, peers } = mountOf(source, mountinfo);
  if (peers.some((peer) => needed.includes(peer))) return undefined;
  const kind = needed.includes('master') ? 'shared or slave' : 'shared';
  return `path ${source} is mounted on ${target} but it is not a ${kind} mount`;
}

/** Returns the options `nosuid`, `nodev` and `noexec` of the mount that contains `source`. */
export function restrictionsOf(source: string, mountinfo: string): string[] {
  return mountOf(source, mountinfo).options.filter((option) => /^no(suid|dev|exec)$/.test(option));
}

function mountOf(path: string, mountinfo: string): HostMount {
  let found: HostMount = { target: '/', options: [], peers: [] };
  for (const line of mountinfo.split('\n')) {
    const [left = ''] = line.split(' - ');
    const [, , , , target = '', options = '', ...optional] = left.split(' ');
    const contains = path === target || path.startsWith(target === '/' ? '/' : `${target}/`);
    // If several mounts have the same mount point, the last one is visible.
    if (target === '' || !contains || target.length < found.target.length) continue;
    const peers = optional.map((field) => field.split(':')[0] ?? '');
    found = { target, options: options.split(','), peers };
  }
  return found;
}
