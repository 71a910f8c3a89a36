// Recognizes the errors of outside programs, which report no code.

const ERRORS = {
  // Docker's API and BuildKit. Shoal uses the same words, because Docker's clients match them.
  'no-route': /^page not found\b/,
  'not-a-manager': /^This node is not a swarm manager/,
  'mode-change': /^service mode change is not allowed$/,
  'out-of-sequence': /out of sequence/,
  'copy-source-missing': /(^|: )".*": not found\b/m,
  'caused-by-cancel': /context canceled/,
  cancelled: /^context cancell?ed$/,

  // containerd and OCI runtimes.
  'exec-failed': /OCI runtime exec failed/,
  'exec-prefix': /^OCI runtime exec failed/,
  'start-failed': /OCI runtime (create|start) failed/,
  'shim-gone': /ttrpc: closed|failed to start shim/,
  'cannot-execute': /permission denied|is a directory|exec format error/i,
  'command-not-found': /executable file not found|no such file or directory|not a directory/i,
  'unknown-user': /unable to find (user|group) /,
  'no-command': /^no command specified/,
  'content-locked': /\bref \S+ locked\b/,
  'unpack-host-fault':
    /no space left|disk quota|input\/output error|read-only file system|cannot allocate|too many open|permission denied|operation not permitted|failed to mount|context /,
  'link-to-directory': /: link .{0,9000}: operation not permitted/,

  // The kernel, Node.js and system tools.
  'disk-full': /\b(ENOSPC|EDQUOT)\b|no space left on|disk quota exceeded/i,
  'disk-unwritable': /\b(EROFS|EIO)\b|read-only file system|input\/output error/i,
  'write-without-path': /, (write|fsync|fdatasync|close)$/,
  'file-exists': /File exists/,
  'no-such-file': /No such file/,
  'network-object-missing':
    /No such|Cannot find device|does not exist|Cannot assign requested address|[Aa]ddress not found/,
  'port-in-use': /already in use/,
  'no-address-family': /Address family not supported/,
  'nft-not-interactive': /interactive CLI not supported/,
  'ssh-host-key': /Host key verification failed/,
  'git-denied':
    /Permission denied \(|Authentication failed|could not read (Username|Password)|returned error: 40[13]|repository (?:'[^']*' )?not found|does not appear to be a git repository|not have permission/i,
  'git-not-served': /Could not read from remote repository|^fatal: remote error: /m,
  'git-outage':
    /^(ssh|kex_exchange_identification|client_loop|banner exchange): |Unable to negotiate|Received disconnect|Connection (refused|reset|closed|timed out)|closed by remote host|Broken pipe|unreachable|unavailable|not (available|accessible)|internal (\w+ )?error|try again|temporar|too many|rate limit|maintenance|early EOF|unexpected disconnect/im,
  'git-bad-commit':
    /^(fatal|error): (transport '\w+' not allowed|No url found for submodule|invalid path |bad config line |invalid value for |pathspec |.*(File name too long|File too large|died of signal 25)$)/m,
  'git-missing-commit': /Fetched in submodule path .* did not contain /,
  'git-filler':
    /^(warning:|hint:|Cloning into |Failed to clone |fatal: (Could not read from remote repository|clone of .* failed$)|Please make sure you have the correct access rights|and the repository exists)/i,

  // Parsers.
  'text-after-json': /after JSON/,
  'json-unexpected-token': /^Unexpected token/,
  'flag-takes-no-value': /does not take/,
  'yaml-indentation': /^deficient indentation$/,
  'yaml-escape': /^unknown escape sequence$/,
  'yaml-comma': /^missed comma/,

  // Servers, and the libraries that connect to them.
  'connection-refused': /connection refused|\bECONNREFUSED\b/i,
  'not-tls': /wrong version number|packet length/,
  'untrusted-certificate': /self.signed certificate|unable to (get|verify) /,
  'pull-denied': /^pull access denied/,
  'registry-denied': /^denied/,
  'registry-unavailable':
    /received unexpected HTTP status: 5|toomanyrequests|manifest for \S+ not found|\b(ECONNREFUSED|ECONNRESET|ETIMEDOUT|EAI_AGAIN|ENOTFOUND|E(HOST|NET)UNREACH)\b/,
  'redis-needs-password': /^NOAUTH/,
  'redis-no-permission': /^NOPERM/,
  'redis-command-unavailable': /^(NOPERM|WRONGTYPE|ERR unknown command)/,
  'redis-connection-lost': /^Connection is closed\.|^Stream isn't writeable/,
  'acme-account-limit': /too many new (orders|registrations)/i,
  'acme-unreachable': /cannot reach the ACME server/,
  'acme-profile': /invalidProfile/,
  'acme-caa': /CAA/,
  'acme-dns-program': /acme-dns-program failed/,
  'acme-dns-provider': /cannot change the TXT record|has no DNS records/,
  'acme-dns-challenge': /dns-01/,
  'acme-http-challenge': /http-01/,
  'acme-identifier': /Identifier/,
  'acme-rate-limit': /rate ?limit/i,
  'digitalocean-busy': /pending event/,
};

export type OutsideError = keyof typeof ERRORS;

/** Reports whether the message of an outside program describes the given error. */
export function isOutsideError(error: OutsideError, message: string): boolean {
  return ERRORS[error].test(message);
}

/** Returns the secret or config that Docker's error names as missing. */
export function missingFile(error: string): Readonly<{ kind: string; name: string }> | undefined {
  const [, kind, name] = /^(secret|config) not found: (\S+)$/.exec(error) ?? [];
  return kind && name ? { kind, name } : undefined;
}

/** Returns the network that Docker's error names as missing. */
export function missingNetwork(error: string): string | undefined {
  return /^network (\S+) not found$/.exec(error)?.[1];
}

/** Returns the directory of a snapshot that containerd has failed to find. */
export function lostSnapshotDirectory(error: string): string | undefined {
  return /failed to stat parent: stat (\/.*\/snapshots\/\d+\/fs): no such file/.exec(error)?.[1];
}

/** Removes containerd's temporary mount path from the error of an unpack, because it means nothing to a client. */
export function withoutUnpackMount(error: string): string {
  return error
    .replace(/^.*(mount callback failed on|failed to extract layer) \S+: /, '')
    .replace(/\/\S{0,512}?(tmpmounts|containerd-mount)[^/\s:]*(\/containerd-mount\d+)?/g, '');
}

/** Removes the name of the error code that containerd appends to an error without one. */
export const withoutUnknownCode = (error: string): string => error.replace(/: unknown(?=$|: )/, '');

/** Removes the layers through which containerd and the OCI runtime have passed an error in starting a container. */
export function withoutRuntimePrefix(error: string): string {
  const layers =
    /^(?:(?:failed to create (?:shim task|task for container)|OCI runtime (?:create|start) failed|runc create failed|unable to start container process|error during container init): )+/;
  return layers.test(error) ? withoutUnknownCode(error.replace(layers, '')) : error;
}

/** Removes the details from the error of a gRPC call that has timed out, because they differ for each call. */
export const withoutElapsedTime = (error: string): string => error.replace(/ after [\d.]+s.*/, '');

/** Returns the position in an error of `JSON.parse`, if it has one, and the error without its position and excerpt. */
export function jsonFault(error: string): Readonly<{ position?: number; text: string }> {
  const [, position] = /at position (\d+)/.exec(error) ?? [];
  const text = error.replace(/ in JSON at position.*| at position.*|, (\.\.\.)?".*/s, '');
  return position === undefined ? { text } : { position: Number(position), text };
}

/** Returns the flag that an error of Node's `parseArgs` quotes, both as it was given and as a bare name. */
export function rejectedFlag(error: string): Readonly<{ given: string; name: string }> {
  const [, given = '', name = given] = /'((?:-\w, )?-{1,2}([^' ]*)[^']*)'/.exec(error) ?? [];
  return { given, name };
}

/** Returns the argument, in quotes, that Node's `parseArgs` has rejected. */
export const rejectedArgument = (error: string): string => /'.*?'/.exec(error)?.[0] ?? '';

/** Returns the address to which a node of a Redis cluster redirects. */
export function redisRedirect(
  error: string,
  kind: 'MOVED' | 'ASK',
): Readonly<{ host: string; port: number }> | undefined {
  const [, found, host, port] = /^(MOVED|ASK) \d+ (\S*):(\d+)$/.exec(error) ?? [];
  return found !== kind || host === undefined ? undefined : { host, port: Number(port) };
}

const BAD_COMMAND =
  /exec: ("(?:[^"\\]|\\.)*"): (executable file not found|stat |permission denied)/;

/** Returns the command, in quotes, that an OCI runtime could not run. */
export function badCommand(
  error: string,
): Readonly<{ quoted: string; isPresent: boolean }> | undefined {
  const [, quoted, problem] = BAD_COMMAND.exec(error) ?? [];
  return quoted === undefined ? undefined : { quoted, isPresent: problem === 'permission denied' };
}

/** Returns the command that a shell did not find, from the shell's last line. */
export function missingShellCommand(output: string): string | undefined {
  return /sh: (?:(?:line )?\d+: )?([^\s:]+): (?:command )?not found$/.exec(output)?.[1];
}

/** Returns the HTTP error status that curl, wget or Python has printed. */
export function httpStatusOf(output: string): number | undefined {
  const pattern =
    /(?:returned error: (?:HTTP\/[\d.]+ )?|HTTP Error |ERROR |awaiting response\.\.\. )([45]\d\d)\b/;
  const [, status] = pattern.exec(output) ?? [];
  return status === undefined ? undefined : Number(status);
}

/** Classifies the error of a pull. Returns undefined if another attempt can succeed. */
export function pullFault(error: string): 'wrong-platform' | 'refused' | 'untrusted' | undefined {
  if (error.includes('no matching manifest')) return 'wrong-platform';
  if (/certificate|HTTP response to an HTTPS client/.test(error)) return 'untrusted';
  if (/toomanyrequests|rate limit/i.test(error)) return undefined;
  return /manifest for \S+ not found|pull access denied/.test(error) ? 'refused' : undefined;
}

/** The errors of the kernel, the network and the runtime that can pass without a change of the service. */
const TRANSIENT = [
  /no space left|quota exceeded|too many open files|cannot allocate memory|\b(ENOSPC|EDQUOT|EMFILE|ENFILE|ENOMEM)\b/i,
  /temporar(y|ily)|try again|resource busy|file busy|address already in use|\b(EAGAIN|EAI_AGAIN|EBUSY|EADDRINUSE)\b/i,
  /timed out|i\/o timeout|deadline exceeded|\bETIMEDOUT\b/i,
  /connection (refused|reset)|is unreachable|no route to host|\bE(CONNREFUSED|CONNRESET|HOSTUNREACH|NETUNREACH)\b/i,
];

/** Reports whether an error in creating or starting a container is on the list of temporary ones. */
export function isTransient(error: string): boolean {
  return TRANSIENT.some((pattern) => pattern.test(error));
}

export type LogFault =
  | 'wrong-format'
  | 'no-interpreter'
  | 'line-endings'
  | 'secret-missing'
  | 'localhost-refused'
  | 'name-unknown'
  | 'not-writable'
  | 'read-only';

/** Returns a pattern for a line that matches both patterns, in any order. */
const lineWith = (a: RegExp, b: RegExp) =>
  new RegExp(`^(?=.*(?:${a.source})).*(?:${b.source})`, 'im');

const LOG_FAULTS: readonly (readonly [RegExp, LogFault])[] = [
  [/exec format error$/im, 'wrong-format'],
  [/^exec \S+: no such file or directory$/m, 'no-interpreter'],
  [
    /(\r|\\r|\^M)['’]?: (command not found|not found|no such file|bad interpreter)|illegal option -\r/i,
    'line-endings',
  ],
  [lineWith(/\/run\/secrets\//, /no such file|\bENOENT\b|not found|not exist/), 'secret-missing'],
  [
    lineWith(/\blocalhost\b|\b127\.0\.0\.1\b|::1\b/, /refused|can't connect|failed to connect/),
    'localhost-refused',
  ],
  [
    /\b(ENOTFOUND|EAI_AGAIN|UnknownHostException)\b|bad address '|no such host|name or service not known|name does not resolve|failure in name resolution|could not (translate host name|resolve host)|host not found in upstream|unknown (mysql )?server host/i,
    'name-unknown',
  ],
  [/\bEROFS\b|read-only file system/i, 'read-only'],
  [lineWith(/[\s'"]\.?\/\w/, /\bEACCES\b|permission denied(?! for )/), 'not-writable'],
];

/** Reports whether a log line begins the report of an uncaught error in Node.js, Python, Java, .NET, PHP, Go or Rust. */
export function isErrorHeadline(line: string): boolean {
  return /^(?:[\w.$]*(?:Error|Exception)\b(?: \[\w+\])?(?::|\s*$)|error: |Exception in thread |Caused by: |Unhandled exception|(?:PHP )?Fatal error: |panic: |fatal error: |thread '.*' panicked)/.test(
    line,
  );
}

/** Returns a mistake that only the log of a failed task shows. */
export function logFault(log: string): LogFault | undefined {
  return LOG_FAULTS.find(([pattern]) => pattern.test(log))?.[1];
}
