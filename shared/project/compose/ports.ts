import type { PortJson } from '../../docker/api/service-spec.ts';

const SHORT =
  /^(?:(\[[\da-f:.]+\]|[\d.]*):)?(?:(\d*)(?:-(\d+))?:)?(\d+)(?:-(\d+))?(?:\/(tcp|udp|sctp))?$/i;

/**
 * Parses the short port syntax, such as `8080:80`, `127.0.0.1:8000-8002:80-82/udp` or `80`. Returns undefined if it is
 * invalid.
 */
export function shortPorts(
  text: string,
): Readonly<{ address: string; ports: readonly PortJson[] }> | undefined {
  // Prepend an empty host address, because `8080:80` would otherwise match as an address and a port.
  const match = SHORT.exec(/^\d+(-\d+)?:\d/.test(text) ? `:${text}` : text);
  if (match === null) return undefined;
  const [, address = '', from = '', fromLast = from, to = '', toLast = to, protocol = 'tcp'] =
    match;
  const [first, last] = [Number(to), Number(toLast)];
  const published = Number(fromLast) - Number(from);
  const targets = last - first;
  // Both ranges must have the same length, unless a range is published for a single target port.
  if (targets < 0 || published < 0 || (from !== '' && targets !== published && targets !== 0))
    return undefined;
  const width = from === '' ? targets : published;
  if (width > 65_535) return undefined;
  const ports = Array.from({ length: width + 1 }, (_, index) => ({
    Protocol: protocol.toLowerCase(),
    TargetPort: first + (targets === 0 ? 0 : index),
    ...(from !== '' && { PublishedPort: Number(from) + index }),
    PublishMode: 'ingress',
  }));
  return { address, ports };
}
