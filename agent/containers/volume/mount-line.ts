import { parseIp } from '../../../shared/model/network/cidr.ts';
import { withoutCredentials } from '../../../shared/model/volume/option-credentials.ts';
import type { VolumeOptions } from '../../../shared/model/volume/volume-options.ts';

/** The parameters for mounting a volume's device. */
export type MountRequest = Readonly<{ type: string; device: string; options: string }>;

/** Returns the mount parameters, or undefined if the volume is a plain directory. */
export function mountRequest(options: VolumeOptions): MountRequest | undefined {
  const { type = '', device = '', o = '' } = options;
  return type === '' ? undefined : { type, device, options: o };
}

/**
 * Returns the server name that must be resolved before mounting, taken from `addr=` or else from the device. The kernel
 * cannot resolve names, and Shoal does not use mount helpers so that hosts need none installed.
 */
export function serverName({ type, device, options }: MountRequest): string | undefined {
  if (!['nfs', 'nfs4', 'cifs', 'smb3'].includes(type)) return undefined;
  const given = /(?:^|,)(?:addr|ip)=([^,]+)/.exec(options)?.[1];
  if (given !== undefined) return parseIp(given) === undefined ? given : undefined;
  const pattern = type.startsWith('nfs') ? /^\[?([^[\]/]+?)\]?:\// : /^(?:\w+:)?\/\/([^/]+)/;
  return pattern.exec(device)?.[1];
}

export function withServerAddress(request: MountRequest, address: string): MountRequest {
  const rest = request.options
    .split(',')
    .filter((each) => each !== '' && !/^(addr|ip)=/.test(each));
  return { ...request, options: [...rest, `addr=${address}`].join(',') };
}

/** Formats an fstab(5) line, with whitespace and special characters escaped in octal. */
export function mountLine({ type, device, options }: MountRequest, target: string): string {
  const fields = [device, target, type, options || 'defaults'].map((field) =>
    field.replace(/[\s\\#]/g, (character) => {
      const code = character.charCodeAt(0).toString(8);
      return `\\${code.padStart(3, '0')}`;
    }),
  );
  return `${fields.join(' ')} 0 0\n`;
}

/** Returns Docker's mount error message, with the reason that `mount` printed. */
export function mountFailure(request: MountRequest, target: string, printed: string): string {
  const { device, type, options } = request;
  const [first = ''] = printed.trim().split('\n');
  const reason = first
    .replace(/^mount: /, '')
    .replace(`${target}: `, '')
    .replace('mount(2) system call failed: ', '')
    .replace(/\.$/, '');
  const data = options === '' ? '' : `, data: ${withoutCredentials(options)}`;
  return `error while mounting volume '${target}': failed to mount local volume: mount ${withoutCredentials(device)}:${target}, type: ${type}${data}: ${withoutCredentials(reason) || 'no reason was given'}`;
}
