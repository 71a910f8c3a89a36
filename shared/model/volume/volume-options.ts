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
