// Runs commands on a server through the system's `ssh`, so that the user's configuration, agent and host key policy apply.

/** A server as the user named it. `host` can be an alias from the SSH configuration, which supplies the missing parts. */
export type SshTarget = Readonly<{ host: string; user?: string; port?: number }>;

const TARGET = /^(?:ssh:\/\/)?(?:(.+)@)?(\[[^\]]+\]|[^:]+)(?::(\d+))?$/;
// ssh expands both names into the shell commands of its configuration, and would read a leading "-" as an option.
const USER = /^\w[\w.@+-]*$/;
const HOST = /^(\w[\w.+-]*|\[[\da-f:.]+(%[\w.-]+)?\])$/i;
const MAX_PORT = 65_535;

/** The same default as in Docker's client. It does not limit the time for a password or host key prompt. */
const CONNECT_TIMEOUT_SECONDS = 30;
/** ssh exits after three unanswered keepalives, so that a command does not wait forever for a server that has lost power. */
const KEEPALIVE_SECONDS = 15;

/** Parses `[ssh://][USER@]HOST[:PORT]`. An IPv6 address must be in brackets. */
export function parseSshTarget(text: string): SshTarget {
  const [, user, host = '', portText] = TARGET.exec(text) ?? [];
  if (user?.includes(':')) {
    // Do not repeat the address, which contains a password.
    throw new Error('invalid SSH address: expected USER@HOST without a password');
  }
  const port = portText === undefined ? undefined : Number(portText);
  const isPortValid = port === undefined || (port > 0 && port <= MAX_PORT);
  if (!HOST.test(host) || !isPortValid || (user !== undefined && !USER.test(user))) {
    throw new Error(`invalid SSH address "${text}": expected [ssh://][USER@]HOST[:PORT]`);
  }
  return {
    host: host.replace(/^\[|\]$/g, ''),
    ...(user !== undefined && { user }),
    ...(port !== undefined && { port }),
  };
}

/** Formats a target as the `ssh://` address that `--host` and contexts accept. */
export function sshAddress({ host, user, port }: SshTarget): string {
  const name = host.includes(':') ? `[${host}]` : host;
  return `ssh://${user === undefined ? '' : `${user}@`}${name}${port === undefined ? '' : `:${port}`}`;
}

/** Returns the arguments with which `ssh` runs `command` in the user's shell on the server, without a terminal. */
export function sshArguments(
  { host, user, port }: SshTarget,
  command: string,
  connectTimeoutSeconds = CONNECT_TIMEOUT_SECONDS,
): string[] {
  const options = [
    `ConnectTimeout=${connectTimeoutSeconds}`,
    `ServerAliveInterval=${KEEPALIVE_SECONDS}`,
    // Like scp, ignore the settings that are meant for interactive logins.
    'RemoteCommand=none',
    'ClearAllForwardings=yes',
  ];
  return [
    '-T',
    ...options.flatMap((option) => ['-o', option]),
    ...(user === undefined ? [] : ['-l', user]),
    ...(port === undefined ? [] : ['-p', String(port)]),
    '--',
    host,
    command,
  ];
}
