import type { ContainerConfig, ContainerPort } from '../../../containers/runtime/types.ts';
import { HttpError } from '../../http/http.ts';
import { type Filters, valuesIn } from '../query/filters.ts';

/** The wildcard address. By default, published ports listen on all addresses of the host. */
const ANY_ADDRESS = '0.0.0.0';

type PortJson = { IP?: string; PrivatePort: number; PublicPort?: number; Type: string };

const keyOf = ({ target, protocol }: ContainerPort) => `${target}/${protocol}`;

/** Returns a container's published ports, followed by the ports that are only exposed. */
export function portsJson({ ports = [] }: ContainerConfig, exposed: readonly string[]): PortJson[] {
  const published = new Set(ports.map(keyOf));
  return [
    ...ports.map(({ target, published: port, protocol, hostAddress }) => ({
      IP: hostAddress || ANY_ADDRESS,
      PrivatePort: target,
      ...(port !== 0 && { PublicPort: port }),
      Type: protocol,
    })),
    ...exposed
      .map(withProtocol)
      .filter((port) => !published.has(port))
      .map((port) => {
        const [number, protocol = 'tcp'] = port.split('/');
        return { PrivatePort: Number(number), Type: protocol };
      }),
  ];
}

/**
 * Returns the host bindings keyed by port, such as `80/tcp`, for `docker port`. A port that is only exposed maps to
 * null.
 */
export function portMapJson(
  { ports = [] }: ContainerConfig,
  exposed: readonly string[],
  ip = ANY_ADDRESS,
) {
  const map: Record<string, { HostIp: string; HostPort: string }[] | null> = Object.fromEntries(
    exposed.map((port) => [withProtocol(port), null]),
  );
  for (const port of ports) {
    const bound = { HostIp: port.hostAddress || ip, HostPort: String(port.published || '') };
    map[keyOf(port)] = [...(map[keyOf(port)] ?? []), bound];
  }
  return map;
}

/**
 * Returns a predicate for the `publish` and `expose` filters, which accept values such as `80`, `80/udp` and
 * `8000-8010`. Throws HttpError 400 with Docker's message for an invalid value.
 */
export function portMatcher(filters: Filters): (ports: readonly PortJson[]) => boolean {
  const published = valuesIn(filters, 'publish').map((value) => portFilter('publish', value));
  const exposed = valuesIn(filters, 'expose').map((value) => portFilter('expose', value));
  if (published.length + exposed.length === 0) return () => true;
  return (ports) =>
    ports.some(
      ({ PublicPort, PrivatePort, Type }) =>
        published.some((accepts) => accepts(PublicPort, Type)) ||
        exposed.some((accepts) => accepts(PrivatePort, Type)),
    );
}

function portFilter(
  name: string,
  value: string,
): (port: number | undefined, protocol: string) => boolean {
  if (value.includes(':')) {
    throw new HttpError(400, `filter for '${name}' should not contain ':': ${value}`);
  }
  const match = /^(\d{1,5})(?:-(\d{1,5}))?(?:\/(tcp|udp|sctp))?$/i.exec(value);
  const first = Number(match?.[1]);
  const last = Number(match?.[2] ?? match?.[1]);
  if (match === null || first > last || last > 65_535) {
    throw new HttpError(400, `error while looking up for ${name} ${value}: invalid port`);
  }
  const wanted = (match[3] ?? 'tcp').toLowerCase();
  return (port, protocol) =>
    port !== undefined && port >= first && port <= last && protocol === wanted;
}

function withProtocol(port: string): string {
  return port.includes('/') ? port : `${port}/tcp`;
}
