import { ShoalError } from '../errors.ts';

/** `--opt` of `docker volume create`, `driver_opts` of compose files. */
export type VolumeOptions = Readonly<Record<string, string>>;

/** Options of the driver `local`, each with those that it needs beside it. */
const NEEDS: Readonly<Record<string, readonly string[]>> = {
  type: ['device'],
  device: ['type'],
  o: ['device', 'type'],
  size: [],
};

/** Throws ShoalError `invalid-argument`, with `prefix` before the message. */
export function checkVolumeOptions(options: VolumeOptions, prefix = ''): void {
  const invalid = (message: string) => new ShoalError('invalid-argument', prefix + message);
  for (const [name, value] of Object.entries(options)) {
    const needed = Object.hasOwn(NEEDS, name) ? NEEDS[name] : undefined;
    if (needed === undefined) throw invalid(`invalid option: "${name}"`);
    // Quotas need a file system that is made for them.
    if (name === 'size') throw invalid('quota size requested but no quota support');
    const missing = needed.find((other) => !options[other]);
    if (missing !== undefined) throw invalid(`missing required option: "${missing}"`);
    if (value.includes('\0')) throw invalid(`invalid option: "${name}" has a NUL in it`);
  }
  const { type = '', device = '' } = options;
  if (type === 'cifs' && /^(cifs:|smb:)?\/\/[^/]*:\d+(\/|$)/.test(device)) {
    throw invalid("port not allowed in CIFS device URL, include 'port' in 'o='");
  }
}
