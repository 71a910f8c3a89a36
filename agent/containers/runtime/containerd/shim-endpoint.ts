/** The address of a task's shim, as recorded by containerd in the task's bundle directory. */
export type ShimEndpoint =
  /** The task is still starting, and containerd has not recorded the shim's address yet. */
  | Readonly<{ kind: 'none' }>
  | Readonly<{ kind: 'socket'; path: string; version: number }>
  /** The shim's address has an unsupported format or protocol. Shoal does not touch the task of such a shim. */
  | Readonly<{ kind: 'unknown'; why: string }>;

/** The result of reading a file. `missing` means that the file definitely does not exist. */
export type FileText = Readonly<{ text: string }> | Readonly<{ error: string }> | 'missing';

/** Supported versions of the shim API. containerd 1.x uses version 2, and containerd 2.x uses version 3. */
const KNOWN_VERSIONS = [2, 3];

/**
 * Parses a shim's address files. containerd 2.x writes `bootstrap.json`, even for shims left running by 1.x. containerd
 * 1.x writes `address`, which contains only the address of a version 2 shim.
 */
export function shimEndpoint(bootstrap: FileText, address: FileText): ShimEndpoint {
  const file = bootstrap === 'missing' ? address : bootstrap;
  if (file === 'missing') return { kind: 'none' };
  if ('error' in file) return { kind: 'unknown', why: file.error };
  const text = file.text.trim();
  // An empty file means that containerd died between creating the shim's address file and writing it.
  if (text === '') return { kind: 'none' };
  if (!text.startsWith('{')) return socket(text, 2);
  try {
    const parsed = JSON.parse(text) as Readonly<Record<string, unknown>>;
    const { version, protocol, address } = parsed;
    if (typeof version !== 'number' || !KNOWN_VERSIONS.includes(version)) {
      return { kind: 'unknown', why: `unsupported shim version ${version}` };
    }
    if (protocol !== 'ttrpc' || typeof address !== 'string') {
      return { kind: 'unknown', why: `unsupported shim protocol ${protocol}` };
    }
    return socket(address, version);
  } catch {
    return { kind: 'unknown', why: `cannot parse the shim address: ${text.slice(0, 80)}` };
  }
}

function socket(address: string, version: number): ShimEndpoint {
  const path = address.replace(/^unix:\/\//, '');
  return path.startsWith('/')
    ? { kind: 'socket', path, version }
    : { kind: 'unknown', why: `unsupported shim address "${address}"` };
}

/**
 * Returns an error message if this containerd version does not support the running shims, because starting it would
 * kill their containers. Returns undefined if it is safe to start. `versionLine` is the output of `containerd
 * --version`.
 */
export function shimIncompatibility(
  versionLine: string,
  shims: readonly Extract<ShimEndpoint, { kind: 'socket' }>[],
): string | undefined {
  const version = /\sv?(\d+\.\S+)/.exec(versionLine)?.[1] ?? '';
  if (!version.startsWith('1.')) return undefined;
  const foreign = shims.filter((shim) => shim.version > 2).length;
  if (foreign === 0) return undefined;
  return `containerd ${version} would kill the ${foreign} containers that containerd 2 started on this host: reinstall containerd 2, and drain this node before you downgrade`;
}
