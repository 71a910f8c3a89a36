import { dockerfileError } from './source.ts';

const MAX_PORT = 65_535;

/** Converts an EXPOSE value such as `80`, `53/udp` or `8000-8010` to image configuration entries such as `80/tcp`. */
export function exposedPorts(text: string): readonly string[] {
  const [ports = '', protocol = 'tcp', ...more] = text.split('/');
  if (more.length > 0 || !['tcp', 'udp', 'sctp'].includes(protocol.toLowerCase())) {
    throw dockerfileError(
      `invalid port: "${text}": invalid proto: ${[protocol, ...more].join('/')}`,
    );
  }
  // Ignore a host address or port before the colon. It only has a meaning for `docker run`.
  const container = ports.slice(ports.lastIndexOf(':') + 1);
  const [, first = '', last = first] = /^(\d{1,5})(?:-(\d{1,5}))?$/.exec(container) ?? [];
  const [from, to] = [Number(first), Number(last)];
  if (first === '' || to < from || to > MAX_PORT)
    throw dockerfileError(
      `invalid containerPort: ${container}: use a number up to 65535, or a range`,
    );
  return Array.from({ length: to - from + 1 }, (_, at) => `${from + at}/${protocol.toLowerCase()}`);
}
