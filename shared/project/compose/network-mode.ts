import { type Entry, invalidValue, isFilled, PlaceError } from './reader.ts';
import type { StackContext } from './stack-context.ts';

/** The modes that are predefined networks. */
const NETWORK_MODES: readonly string[] = ['host', 'none', 'bridge'];

/** Settings of a network namespace, which a service that joins another service's namespace cannot have. */
const NAMESPACE_KEYS = ['ports', 'hostname', 'dns', 'extra_hosts'];

/** Reports whether a value of `network_mode` has an effect in a cluster. */
export function isSupportedNetworkMode(mode: string): boolean {
  return NETWORK_MODES.includes(mode) || mode.startsWith('service:');
}

/** Returns the network attachments for `network_mode`, or undefined if the service's `networks` apply. */
export function readNetworkMode(service: Entry, { meaning }: StackContext) {
  const mode = modeOf(service);
  if (meaning === 'swarm') return undefined;
  // A client that ran outside of its VPN container's network would expose its traffic.
  if (mode.startsWith('container:')) {
    throw new PlaceError(
      service.at('network_mode').path,
      `${mode} names no container of this file, and a task cannot join another container: add that container to the file as a service, and use "network_mode: service:NAME"`,
    );
  }
  if (!isSupportedNetworkMode(mode)) return undefined;
  const isJoined = mode.startsWith('service:');
  for (const key of ['networks', ...(isJoined ? NAMESPACE_KEYS : [])]) {
    const { value, isGiven, path } = service.at(key);
    if (!isGiven || !isFilled(Object(value))) continue;
    const advice = isJoined
      ? `set it on ${mode.replace(':', ' ')} instead`
      : 'remove one of the two keys';
    throw new PlaceError(path, `cannot be combined with network_mode: ${advice}`);
  }
  return [{ Target: isJoined ? 'none' : mode }];
}

/** Returns the cluster-wide name of the service in `network_mode: service:NAME`. */
export function readNetworkOwner(
  service: Entry,
  { stack, hasService }: StackContext,
): string | undefined {
  const [, name] = /^service:(.*)$/s.exec(modeOf(service)) ?? [];
  if (name === undefined || stack === '') return name;
  if (hasService(name)) return `${stack}_${name}`;
  throw invalidValue(
    service.at('network_mode').path,
    `a service defined in the file: "${name}" is not defined`,
  );
}

/** Reports whether the service has no address that a port could be forwarded to. Docker discards its `ports`. */
export function isWithoutOwnAddress(service: Entry): boolean {
  return ['host', 'none'].includes(modeOf(service));
}

function modeOf(service: Entry): string {
  return service.at('network_mode').isGiven ? service.at('network_mode').text : '';
}
