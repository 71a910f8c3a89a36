import { parseSshTarget, type SshTarget } from './ssh.ts';

export type Address =
  | Readonly<{ kind: 'unix'; path: string }>
  /** Without a port, Docker's default applies, which depends on TLS. */
  | Readonly<{ kind: 'tcp'; host: string; port: number | undefined }>
  /** The dashboard's port of a manager, which accepts API tokens. */
  | Readonly<{ kind: 'https'; host: string; port: number }>
  /** `socket` is the path of the daemon's socket on the server, if it is not the default. */
  | Readonly<{ kind: 'ssh'; target: SshTarget; socket: string | undefined }>;

const UNIX = /^unix:\/\/(\/.*)$/;
const TCP = /^(tcp|https):\/\/(?:([^:/[\]]+)|\[([^\]]+)\])(?::(\d{1,5}))?\/?$/;
/** The server's shell parses the socket's path, so the path cannot contain special characters. */
const SSH = /^(ssh:\/\/[^/]*)(?:(\/[\w./+-]+)|\/?)$/;
const LOOPBACK = /^(localhost|127(\.\d+){3}|::1)$/;
const HTTPS_PORT = 443;
const MAX_PORT = 65_535;

/** Parses the value of `--host`, of `DOCKER_HOST` or of a context. */
export function parseAddress(text: string): Address {
  const [, path] = UNIX.exec(text) ?? [];
  if (path !== undefined) return { kind: 'unix', path };
  const [, scheme, name, ipv6, port] = TCP.exec(text) ?? [];
  const host = name ?? ipv6;
  if (host !== undefined && Number(port ?? 0) <= MAX_PORT) {
    if (scheme === 'https') return { kind: 'https', host, port: Number(port ?? HTTPS_PORT) };
    return { kind: 'tcp', host, port: port === undefined ? undefined : Number(port) };
  }
  const [, server, socket] = SSH.exec(text) ?? [];
  if (server !== undefined) return { kind: 'ssh', target: parseSshTarget(server), socket };
  throw new Error(
    `invalid daemon address "${text}": expected ssh://[USER@]HOST[:PORT], https://HOST:PORT, tcp://HOST:PORT or unix:///PATH`,
  );
}

/** Reports whether the daemon is on another machine, and so does not share this machine's files. */
export function isRemoteAddress(address: Address): boolean {
  return address.kind === 'tcp' ? !LOOPBACK.test(address.host) : address.kind !== 'unix';
}
