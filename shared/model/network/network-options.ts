import { nearest } from '../../text/nearest.ts';

export const MTU_OPTION = 'com.docker.network.driver.mtu';
export const ENCRYPTED_OPTION = 'encrypted';
export const VXLAN_OPTION = 'com.docker.network.driver.overlay.vxlanid_list';
const MAX_VXLAN_ID = 2 ** 24 - 1;

/** Reports whether the options enable encryption. `--opt encrypted` without a value enables it. */
export function isEncrypted(options: Readonly<Record<string, string>> = {}): boolean {
  const value = options[ENCRYPTED_OPTION];
  return value !== undefined && value !== 'false' && value !== '0';
}

export function isMisspelledEncrypted(option: string): boolean {
  if (option === ENCRYPTED_OPTION) return false;
  return /^encrypt(ion)?$/i.test(option) || nearest(option, [ENCRYPTED_OPTION]) !== undefined;
}

/**
 * Returns the requested VXLAN ID, or undefined if none is requested. Returns NaN if the value is not a single valid ID,
 * such as the list that Docker accepts for multiple subnets.
 */
export function requestedVxlanId(
  options: Readonly<Record<string, string>> = {},
): number | undefined {
  const text = options[VXLAN_OPTION];
  if (text === undefined) return undefined;
  const number = /^\d{1,8}$/.test(text.trim()) ? Number(text) : Number.NaN;
  return number >= 1 && number <= MAX_VXLAN_ID ? number : Number.NaN;
}

/** The effect in Shoal of an overlay network option from `--opt` or `driver_opts`. */
export type OptionEffect =
  | 'used'
  /** The option belongs to another driver. Docker's overlay driver ignores it too. */
  | 'none'
  /** The option is not supported, and ignoring it would create a different or less secure network. */
  | 'missing';

export function optionEffect(option: string, value: string): OptionEffect {
  if (option === MTU_OPTION || option === VXLAN_OPTION) return 'used';
  if (option === ENCRYPTED_OPTION) return isEncrypted({ [option]: value }) ? 'used' : 'none';
  return option.startsWith('com.docker.network.driver.overlay.') ? 'missing' : 'none';
}

/** Returns a warning that lists the options with no effect, or an empty string if there are none. */
export function networkWarning(options: Readonly<Record<string, string>>): string {
  const idle = Object.entries(options)
    .filter(([option, value]) => optionEffect(option, value) === 'none')
    .map(([option]) => option);
  if (idle.length === 0) return '';
  const [verb, noun] = idle.length === 1 ? ['has', 'option'] : ['have', 'options'];
  return `${noun} ${idle.join(', ')} ${verb} no effect on an overlay network`;
}
