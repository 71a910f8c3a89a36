import { nearest } from '../nearest.ts';

export const MTU_OPTION = 'com.docker.network.driver.mtu';
export const ENCRYPTED_OPTION = 'encrypted';
export const VXLAN_OPTION = 'com.docker.network.driver.overlay.vxlanid_list';
const MOST_VXLAN = 2 ** 24 - 1;

/** `--opt encrypted` alone means yes. */
export function isEncrypted(options: Readonly<Record<string, string>> = {}): boolean {
  const value = options[ENCRYPTED_OPTION];
  return value !== undefined && value !== 'false' && value !== '0';
}

export function isMisspelledEncrypted(option: string): boolean {
  if (option === ENCRYPTED_OPTION) return false;
  return /^encrypt(ion)?$/i.test(option) || nearest(option, [ENCRYPTED_OPTION]) !== undefined;
}

/** The number that a network asks for; undefined: any, NaN: not one number, as Docker takes for several subnets. */
export function askedVxlan(options: Readonly<Record<string, string>> = {}): number | undefined {
  const text = options[VXLAN_OPTION];
  if (text === undefined) return undefined;
  const number = /^\d{1,8}$/.test(text.trim()) ? Number(text) : Number.NaN;
  return number >= 1 && number <= MOST_VXLAN ? number : Number.NaN;
}

/** What an option of a network, as `--opt` and `driver_opts` give it, does here. */
export type OptionEffect =
  | 'used'
  /** It is for another driver: Docker's overlay networks ignore it as well. */
  | 'none'
  /** It asks for what is not there, and a network without it would be another one, or less safe. */
  | 'missing';

export function optionEffect(option: string, value: string): OptionEffect {
  if (option === MTU_OPTION || option === VXLAN_OPTION) return 'used';
  if (option === ENCRYPTED_OPTION) return isEncrypted({ [option]: value }) ? 'used' : 'none';
  return option.startsWith('com.docker.network.driver.overlay.') ? 'missing' : 'none';
}

/** Options without effect in one sentence; empty when there are none. */
export function networkWarning(options: Readonly<Record<string, string>>): string {
  const idle = Object.entries(options)
    .filter(([option, value]) => optionEffect(option, value) === 'none')
    .map(([option]) => option);
  if (idle.length === 0) return '';
  const [verb, noun] = idle.length === 1 ? ['has', 'option'] : ['have', 'options'];
  return `${noun} ${idle.join(', ')} ${verb} no effect on an overlay network`;
}
