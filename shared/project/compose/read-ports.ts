import type { PortJson } from '../../docker/api/service-spec.ts';
import {
  canonicalHostAddress,
  LOOPBACK_ADDRESS,
  portNameFor,
} from '../../model/network/port-address.ts';
import { portKey } from '../../model/network/port-key.ts';
import { isWithoutOwnAddress } from './network-mode.ts';
import { shortPorts } from './ports.ts';
import { type Entry, invalidValue } from './reader.ts';
import type { StackContext } from './stack-context.ts';

/** The ports of one `ports` entry, and the entry's host address as written. */
type PortEntry = Readonly<{ address: string; ports: readonly PortJson[] }>;

/** A port and its host addresses. An empty string stands for all addresses. */
type Binding = Readonly<{ port: PortJson; addresses: Set<string> }>;

/**
 * Converts the `ports` of a service. With the Compose meaning, a port on 127.0.0.1 goes through the ingress network, so
 * that it answers on every node. A port on any other address is a host-mode port.
 */
export function readPorts(service: Entry, around: StackContext): readonly PortJson[] {
  const entries = service.at('ports').list;
  if (around.meaning === 'swarm')
    return entries.flatMap((entry) => portEntry(entry).ports).sort(byPort);
  if (isWithoutOwnAddress(service)) return [];
  const hasVip = service.at('deploy').at('endpoint_mode').value !== 'dnsrr';
  return bindingsOf(entries)
    .map(({ port, addresses }): PortJson => {
      if (addresses.has('')) return port;
      const isOnEveryNode =
        hasVip && addresses.has(LOOPBACK_ADDRESS) && !around.hasSeveralAddresses(keyOf(port));
      return {
        ...port,
        Name: portNameFor([...addresses].sort()),
        ...(!isOnEveryNode && { PublishMode: 'host' }),
      };
    })
    .sort(byPort);
}

/** Returns `StackContext.hasSeveralAddresses` for the services of a file. */
export function portsWithSeveralAddresses(services: Entry): (port: string) => boolean {
  const addresses = new Map<string, Set<string>>();
  const entries = services.entries.flatMap(([, service]) =>
    service.at('ports').isGiven ? service.at('ports').list : [],
  );
  for (const { address, ports } of entries.map(portEntry)) {
    const canonical = canonicalHostAddress(withoutBrackets(address));
    if (!canonical) continue;
    for (const key of ports.filter(({ PublishedPort }) => PublishedPort).map(keyOf)) {
      addresses.set(key, (addresses.get(key) ?? new Set<string>()).add(canonical));
    }
  }
  return (port) => (addresses.get(port)?.size ?? 0) > 1;
}

/** Merges the ports that differ only in their address, because `docker service update --publish-add` would drop all but one. */
function bindingsOf(entries: readonly Entry[]): Binding[] {
  const bindings = new Map<string | number, Binding>();
  for (const entry of entries) {
    const { address: written, ports } = portEntry(entry);
    const address = written === '' ? '' : canonicalHostAddress(withoutBrackets(written));
    if (address === undefined)
      throw invalidValue(entry.path, 'an IP address as the host address', written);
    for (const port of ports) {
      const key = port.PublishedPort ? `${keyOf(port)}/${port.TargetPort}` : bindings.size;
      const binding = bindings.get(key) ?? { port, addresses: new Set<string>() };
      binding.addresses.add(address);
      bindings.set(key, binding);
    }
  }
  return [...bindings.values()];
}

const keyOf = ({ Protocol = '', PublishedPort = 0 }: PortJson) =>
  portKey({ protocol: Protocol, publishedPort: PublishedPort });

const withoutBrackets = (address: string) => address.replace(/^\[(.*)\]$/, '$1');

/** Parses a `ports` entry: `8080:80`, `127.0.0.1:8000-8002:80-82/udp`, `80`, or the long syntax. */
function portEntry(entry: Entry): PortEntry {
  if (typeof entry.value !== 'object') {
    const short = shortPorts(entry.text);
    if (short !== undefined) return short;
    throw invalidValue(entry.path, 'PUBLISHED:TARGET, for example 8080:80', entry.value);
  }
  return {
    address: entry.at('host_ip').isGiven ? entry.at('host_ip').text : '',
    ports: longPorts(entry),
  };
}

function longPorts(entry: Entry): readonly PortJson[] {
  const published = entry.at('published');
  const port: PortJson = {
    Protocol: entry.at('protocol').isGiven ? entry.at('protocol').text : 'tcp',
    TargetPort: entry.at('target').count,
    PublishMode: entry.at('mode').isGiven ? entry.at('mode').text : 'ingress',
  };
  if (!published.isGiven || published.text === '') return [port];
  if (!published.text.includes('-')) return [{ ...port, PublishedPort: published.count }];
  const range = shortPorts(`${published.text}:${port.TargetPort}`);
  if (range === undefined)
    throw invalidValue(published.path, 'a port or a range of ports', published.value);
  return range.ports.map((each) => ({ ...each, ...port }));
}

function byPort(a: PortJson, b: PortJson): number {
  const [first = '', second = ''] = [a.Protocol, b.Protocol];
  return (
    (a.PublishedPort ?? 0) - (b.PublishedPort ?? 0) ||
    (a.TargetPort ?? 0) - (b.TargetPort ?? 0) ||
    Number(first > second) - Number(first < second)
  );
}
