import { ShoalError } from '../../shared/errors.ts';
import { linearRegExp, quoteRegExp } from '../../shared/io/linear-regexp.ts';
import type { RegistryAuth } from './types.ts';

/**
 * Gives credentials that are good now. `helper`: a program that speaks as docker-credential-NAME, by its short name or
 * its path; `command`: one that prints a password.
 */
export type CredentialHelper =
  | Readonly<{ kind: 'helper'; name: string }>
  | Readonly<{ kind: 'command'; username: string; command: readonly string[] }>;

/** Docker Hub as helpers know it. */
const HUB_URL = 'https://index.docker.io/v1/';

/** How the helper is started, and what it reads. */
export function helperCall(
  helper: CredentialHelper,
  host: string,
): Readonly<{ argv: readonly string[]; input: string }> {
  if (helper.kind === 'command') return { argv: helper.command, input: '' };
  const { name } = helper;
  const program = name.includes('/') ? name : `docker-credential-${name}`;
  return { argv: [program, 'get'], input: host === 'docker.io' ? HUB_URL : host };
}

/** The helper for a registry: by its own name, else by a pattern like `*.amazonaws.com`, the longest first. */
export function helperFor(
  host: string,
  helpers: Readonly<Record<string, CredentialHelper>>,
): CredentialHelper | undefined {
  const names = host === 'docker.io' ? [host, HUB_URL, 'index.docker.io'] : [host];
  for (const name of names) if (Object.hasOwn(helpers, name)) return helpers[name];
  const patterns = Object.keys(helpers)
    .filter((key) => key.includes('*') && isLike(key, host))
    .sort((a, b) => b.length - a.length);
  return helpers[patterns[0] ?? ''];
}

/** Its answer. Throws `unavailable`; nothing of the answer is repeated, for it may hold a secret. */
export function credentialsFrom(helper: CredentialHelper, output: string): RegistryAuth {
  if (helper.kind === 'command') {
    const password = output.trim();
    if (password === '') throw new ShoalError('unavailable', 'it printed no password');
    return { username: helper.username, password, identityToken: '' };
  }
  let answer: { Username?: unknown; Secret?: unknown } | null = null;
  try {
    answer = JSON.parse(output);
  } catch {
    // Said below.
  }
  const { Username: username, Secret: secret } = answer ?? {};
  if (typeof username !== 'string' || typeof secret !== 'string') {
    throw new ShoalError('unavailable', 'it did not print {"Username": "...", "Secret": "..."}');
  }
  // By this name helpers mark an identity token.
  return username === '<token>'
    ? { username: '', password: '', identityToken: secret }
    : { username, password: secret, identityToken: '' };
}

function isLike(pattern: string, host: string): boolean {
  return linearRegExp(`^${pattern.split('*').map(quoteRegExp).join('.*')}$`).test(host);
}
