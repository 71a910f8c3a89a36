import { ShoalError } from '../../shared/errors.ts';
import { linearRegExp, quoteRegExp } from '../../shared/text/io/linear-regexp.ts';
import type { RegistryAuth } from './types.ts';

/**
 * A program that provides current registry credentials. A `helper` implements the docker-credential-NAME protocol and
 * is given by short name or path. A `command` prints a password.
 */
export type CredentialHelper =
  | Readonly<{ kind: 'helper'; name: string }>
  | Readonly<{ kind: 'command'; username: string; command: readonly string[] }>;

/** The server URL under which credential helpers store Docker Hub. */
const HUB_URL = 'https://index.docker.io/v1/';

/** Returns the command line and stdin with which to ask a credential helper for a registry's credentials. */
export function helperCall(
  helper: CredentialHelper,
  host: string,
): Readonly<{ argv: readonly string[]; input: string }> {
  if (helper.kind === 'command') return { argv: helper.command, input: '' };
  const { name } = helper;
  const program = name.includes('/') ? name : `docker-credential-${name}`;
  return { argv: [program, 'get'], input: host === 'docker.io' ? HUB_URL : host };
}

/**
 * Returns the helper for a registry. An exact name takes precedence, followed by the longest matching pattern, such as
 * `*.amazonaws.com`.
 */
export function helperFor(
  host: string,
  helpers: Readonly<Record<string, CredentialHelper>>,
): CredentialHelper | undefined {
  const names = host === 'docker.io' ? [host, HUB_URL, 'index.docker.io'] : [host];
  for (const name of names) if (Object.hasOwn(helpers, name)) return helpers[name];
  const patterns = Object.keys(helpers)
    .filter((key) => key.includes('*') && matchesPattern(key, host))
    .sort((a, b) => b.length - a.length);
  return helpers[patterns[0] ?? ''];
}

/** Parses a credential helper's output. Throws `unavailable` without quoting the output, which can contain a secret. */
export function credentialsFrom(helper: CredentialHelper, output: string): RegistryAuth {
  if (helper.kind === 'command') {
    const password = output.trim();
    if (password === '')
      throw new ShoalError('unavailable', 'the command output contains no password');
    return { username: helper.username, password, identityToken: '' };
  }
  let answer: { Username?: unknown; Secret?: unknown } | null = null;
  try {
    answer = JSON.parse(output);
  } catch {
    // Invalid JSON is reported below, like output that lacks the expected fields.
  }
  const { Username: username, Secret: secret } = answer ?? {};
  if (typeof username !== 'string' || typeof secret !== 'string') {
    throw new ShoalError(
      'unavailable',
      'expected output of the form {"Username": "...", "Secret": "..."}',
    );
  }
  // Credential helpers return the user name `<token>` if the secret is an identity token.
  return username === '<token>'
    ? { username: '', password: '', identityToken: secret }
    : { username, password: secret, identityToken: '' };
}

function matchesPattern(pattern: string, host: string): boolean {
  return linearRegExp(`^${pattern.split('*').map(quoteRegExp).join('.*')}$`).test(host);
}
