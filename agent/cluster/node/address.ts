import { ShoalError } from '../../../shared/errors.ts';

/** An address of one of this host's network interfaces. */
export type InterfaceAddress = Readonly<{ name: string; address: string; internal: boolean }>;

/**
 * Resolves the address to advertise. `requested` is an IP address, an interface name, or empty to use the host's only
 * address. Throws `invalid-argument` with Docker's message if the choice is invalid or ambiguous.
 */
export function resolveAdvertised(
  requested: string,
  interfaces: readonly InterfaceAddress[],
): string {
  const outside = interfaces.filter(({ internal }) => !internal);
  if (requested === '') {
    const [only, ...others] = outside;
    if (only !== undefined && others.length === 0) return only.address;
    throw new ShoalError(
      'invalid-argument',
      only === undefined
        ? "could not find the system's IP address: specify one with --advertise-addr"
        : `could not choose an IP address to advertise since this system has multiple addresses (${outside
            .map(({ name, address }) => `${address} on ${name}`)
            .join(', ')}) - specify one with --advertise-addr`,
    );
  }
  const named = interfaces.find(({ name }) => name === requested);
  if (named !== undefined) return named.address;
  if (/^[\d.]+$|:/.test(requested)) return requested;
  throw new ShoalError(
    'invalid-argument',
    `advertise address must be a non-zero IP address or network interface, "${requested}" is neither`,
  );
}

/**
 * Returns the address to advertise after a restart. `recorded` is the previous one.
 *
 * The daemon's flag takes precedence if it has changed. Otherwise, the recorded address is kept if the host still has
 * it. If its interface has got another one instead, that one is used. An address that was requested explicitly and was
 * on no interface stays, and any other is resolved again in the same way as originally.
 */
export function currentAdvertiseAddress(
  recorded: string,
  found: Readonly<{ asked: string; flag: string; device?: string | undefined }> | undefined,
  flag: string,
  interfaces: readonly InterfaceAddress[],
): string {
  // Without a record of how the address was chosen, it cannot be chosen again.
  if (found === undefined) return recorded;
  if (flag !== '' && flag !== found.flag) return resolveAdvertised(flag, interfaces);
  const requested = found.asked || flag;
  const isNamed = requested !== '' && !interfaces.some(({ name }) => name === requested);
  if (interfaces.some(({ address }) => address === recorded)) return recorded;
  const successor = interfaces.find(
    ({ address }) => deviceOf(address, interfaces) === (found.device ?? ''),
  );
  return successor?.address ?? (isNamed ? recorded : resolveAdvertised(requested, interfaces));
}

/** Returns the interface whose only address is `address`. A second address can be one that moves between hosts. */
export function deviceOf(
  address: string,
  interfaces: readonly InterfaceAddress[],
): string | undefined {
  const { name } = interfaces.find((one) => one.address === address && !one.internal) ?? {};
  return interfaces.filter((one) => one.name === name).length === 1 ? name : undefined;
}
