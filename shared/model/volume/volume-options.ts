import { ShoalError } from '../../errors.ts';

/** The options from `docker volume create --opt`, or from `driver_opts` in a Compose file. */
export type VolumeOptions = Readonly<Record<string, string>>;

/** The options of the `local` driver, each with the other options that it requires. */
const NEEDS: Readonly<Record<string, readonly string[]>> = {
  type: ['device'],
  device: ['type'],
  o: ['device', 'type'],
  size: [],
};

/**
 * Returns the options of a `local` volume without those that have no effect in Docker. Compose files offer NFS through
 * variables that are empty by default, and then get an ordinary volume.
 */
export function effectiveOptions(options: VolumeOptions): VolumeOptions {
  const { type, device, size } = options;
  const isUnmounted = type === '' && device === '';
  const idle = [...(isUnmounted ? ['type', 'device', 'o'] : []), ...(size === '0' ? ['size'] : [])];
  const kept = Object.entries(options).filter(([name]) => !idle.includes(name));
  // The kernel ignores the type of a bind mount.
  return { ...Object.fromEntries(kept), ...(type === '' && device ? { type: 'none' } : {}) };
}

/**
 * Validates the options of a `local` volume. Throws ShoalError `invalid-argument`, with `prefix` before the message.
 */
export function checkVolumeOptions(options: VolumeOptions, prefix = ''): void {
  const invalid = (message: string) => new ShoalError('invalid-argument', prefix + message);
  for (const [name, value] of Object.entries(options)) {
    const needed = Object.hasOwn(NEEDS, name) ? NEEDS[name] : undefined;
    if (needed === undefined) throw invalid(`invalid option: "${name}"`);
    // Size quotas require a file system that is set up for them.
    if (name === 'size') throw invalid('quota size requested but no quota support');
    const missing = needed.find((other) => !options[other]);
    if (missing !== undefined) throw invalid(`missing required option: "${missing}"`);
    if (value.includes('\0')) throw invalid(`invalid option: "${name}" contains a NUL byte`);
  }
  const { type = '', device = '' } = options;
  if (type === 'cifs' && /^(cifs:|smb:)?\/\/[^/]*:\d+(\/|$)/.test(device)) {
    throw invalid("port not allowed in CIFS device URL, include 'port' in 'o='");
  }
}
