/** Reports whether the absolute `path` is `directory` or lies below it. */
export const isWithin = (directory: string, path: string) =>
  path === directory || path.startsWith(directory === '/' ? '/' : `${directory}/`);

/** Reports whether the source of a mount is a path of the host, and not the name of a volume. */
export const isHostPath = (source: string) => source.startsWith('/');

/** Returns the part of `path` below `directory`, which contains it. */
export const below = (directory: string, path: string) =>
  path.slice(directory.length).replace(/^\//, '');

/** Returns an absolute path as a Compose file in `directory` would write it, such as `./data` or `../conf`. */
export function relativeSource(directory: string, path: string): string {
  let [base, prefix] = [directory, '.'];
  while (!isWithin(base, path)) {
    base = base.slice(0, base.lastIndexOf('/')) || '/';
    prefix = prefix === '.' ? '..' : `${prefix}/..`;
  }
  return path === base ? prefix : `${prefix}/${below(base, path)}`;
}

const NODE_TREES = ['/proc', '/sys', '/var/lib/docker', '/run/shoal', '/var/run/shoal'];
const NODE_FILES = ['/', '/dev', '/etc/localtime', '/var/run/docker.sock', '/run/docker.sock'];

/** Reports whether every node provides the path, if necessary through Shoal's emulation of Docker's paths. */
export const isOnEveryNode = (path: string) =>
  NODE_FILES.includes(path) || NODE_TREES.some((tree) => isWithin(tree, path));

const SYSTEM_TREES = ['/boot', '/dev', '/etc/ssl', '/lib', '/usr/lib', '/usr/share', '/usr/src'];
/** Every host has these directories, but their content is the user's. */
const USER_PATHS = ['/home', '/media', '/mnt', '/opt', '/srv'];
const SYSTEM_PATHS = [
  ...['/etc', '/run', '/tmp', '/usr', '/var'],
  ...['group', 'hostname', 'hosts', 'machine-id', 'os-release'].map((name) => `/etc/${name}`),
  ...['passwd', 'resolv.conf', 'timezone'].map((name) => `/etc/${name}`),
  ...['/run/dbus', '/run/udev', '/var/lib', '/var/log', '/var/run', '/var/run/dbus', '/var/tmp'],
];

/**
 * Reports whether the path belongs to the operating system. Such a path holds no data that services share, and if all
 * current nodes have it, nodes that join later are expected to have it too.
 */
export const isSystemPath = (path: string) =>
  isOnEveryNode(path) ||
  USER_PATHS.includes(path) ||
  SYSTEM_PATHS.includes(path) ||
  SYSTEM_TREES.some((tree) => isWithin(tree, path));

/** Reports whether a writable bind of the path can hold a service's data, unlike a socket or a path such as `/etc/localtime`. */
export const isDataPath = (path: string) =>
  !isOnEveryNode(path) && !SYSTEM_PATHS.includes(path) && !/\.sock(et)?$/.test(path);

/** Reports whether a writable bind of the path can hold data that is lost with its host. */
export const holdsUserData = (path: string) =>
  USER_PATHS.includes(path) || (isDataPath(path) && !isSystemPath(path));
