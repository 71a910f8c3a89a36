import type { ContainerConfig } from '../types.ts';

/** SELinux contexts for container processes and container files. */
export type SelinuxContexts = Readonly<{ process: string; files: string }>;

/** Default contexts from the container-selinux package. */
const DEFAULT_CONTEXTS: SelinuxContexts = {
  process: 'system_u:system_r:container_t:s0',
  files: 'system_u:object_r:container_file_t:s0',
};
const CATEGORIES = 1024;

/**
 * Returns the host policy's base contexts for containers. `lxcContexts` is the `lxc_contexts` file, with `KEY =
 * "VALUE"` lines.
 */
export function selinuxContexts(lxcContexts: string): SelinuxContexts {
  const value = (key: string, fallback: string) =>
    new RegExp(`^\\s*${key}\\s*=\\s*"?([^"\\s]+)`, 'm').exec(lxcContexts)?.[1] ?? fallback;
  return {
    process: value('process', DEFAULT_CONTEXTS.process),
    files: value('file', DEFAULT_CONTEXTS.files),
  };
}

/**
 * Returns a container's contexts with its `--security-opt label=` options applied, or undefined if SELinux does not
 * confine it.
 */
export function containerContexts(
  ofHost: SelinuxContexts | undefined,
  { id, security, namespaces }: Pick<ContainerConfig, 'id' | 'security' | 'namespaces'>,
): SelinuxContexts | undefined {
  const { labels = [], privileged } = security ?? {};
  // Confinement would defeat the purpose of a privileged container or one that shares the host's namespaces.
  const isOfHost = privileged || namespaces?.pid === 'host' || namespaces?.ipc === 'host';
  if (ofHost === undefined || labels.includes('disable')) return undefined;
  if (labels.length === 0 && isOfHost) return undefined;
  const requested = Object.fromEntries(labels.map((label) => splitOnce(label, ':')));
  const { user, role, type, level, filetype } = requested;
  const own = withMcsCategories(ofHost, id);
  return {
    process: overrideContext(own.process, { user, role, type, level }),
    files: overrideContext(own.files, { user, type: filetype, level }),
  };
}

/** System directories. Relabeling one recursively for a container would leave the host unable to boot. */
const SYSTEM_PATHS = new Set(
  '/ /bin /boot /dev /etc /home /lib /lib64 /media /opt /proc /root /run /sbin /srv /sys /tmp /usr /usr/bin /usr/lib /usr/lib64 /usr/sbin /var /var/lib /var/log'.split(
    ' ',
  ),
);

/** Reports whether a path must not be relabeled, as in `-v /usr:/usr:Z`. Subdirectories can be relabeled. */
export function isSystemPath(path: string): boolean {
  return SYSTEM_PATHS.has(path);
}

type Parts = Readonly<Partial<Record<'user' | 'role' | 'type' | 'level', string | undefined>>>;

function overrideContext(context: string, { user, role, type, level }: Parts): string {
  const [ownUser, ownRole, ownType, ...ownLevel] = context.split(':');
  return [user ?? ownUser, role ?? ownRole, type ?? ownType, level ?? ownLevel.join(':')].join(':');
}

function splitOnce(text: string, by: string): [string, string] {
  const at = text.indexOf(by);
  return at < 0 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)];
}

/**
 * Adds two MCS categories that isolate the container from the files and processes of other containers. They are derived
 * from the random container ID, so they are the same at every start.
 */
function withMcsCategories(ofHost: SelinuxContexts, id: string): SelinuxContexts {
  const first = Number.parseInt(id.slice(0, 8), 16) % CATEGORIES;
  const step = 1 + (Number.parseInt(id.slice(8, 16), 16) % (CATEGORIES - 1));
  const [low, high] = [first, (first + step) % CATEGORIES].sort((a, b) => a - b);
  const level = `:c${low},c${high}`;
  return { process: ofHost.process + level, files: ofHost.files + level };
}
