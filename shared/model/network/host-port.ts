import { ShoalError } from '../../errors.ts';

/** Formats `host:port`, with brackets around an IPv6 address. */
export function joinHostPort(host: string, port: number): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

/** Parses `host[:port]`. An IPv6 address must be in brackets if a port follows. */
export function splitHostPort(text: string, defaultPort: number): { host: string; port: number } {
  const match =
    /^(?:\[([^\]]+)\]|([^:]+|[0-9a-fA-F]*:[0-9a-fA-F]*:[0-9a-fA-F:.]*))?(?::(\d+))?$/.exec(text);
  const host = match?.[1] ?? match?.[2] ?? '';
  const port = match?.[3] === undefined ? defaultPort : Number(match[3]);
  if (match === null || port < 1 || port > 65535) {
    throw new ShoalError('invalid-argument', `invalid address "${text}": expected ADDRESS[:PORT]`);
  }
  return { host, port };
}
