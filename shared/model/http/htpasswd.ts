import { ShoalError } from '../../errors.ts';
import { decodeText } from '../../text/decode.ts';

const MAX_USERS = 1000;
const USER_NAME = /^[a-zA-Z0-9][\w.@+-]{0,63}$/;
/** A proxy's thread serves no other request while it verifies a password. */
const MAX_BCRYPT_COST = 10;
const MAX_SHA_ROUNDS = 50_000;
/** HAProxy computes every hash once when it loads its configuration. */
const MAX_LOAD_MS = 5000;
const ADVICE = 'create the entry with "htpasswd -B"';

const BCRYPT = /^\$2[aby]\$(0[4-9]|[1-3]\d)\$[./A-Za-z0-9]{53}$/;
const SHA256_CRYPT = /^\$5\$(?:rounds=([1-9]\d{3,8})\$)?[./A-Za-z0-9]{1,16}\$[./A-Za-z0-9]{43}$/;
const SHA512_CRYPT = /^\$6\$(?:rounds=([1-9]\d{3,8})\$)?[./A-Za-z0-9]{1,16}\$[./A-Za-z0-9]{86}$/;
/** Formats with a fixed cost: MD5-crypt, and yescrypt with its default parameters. */
const FIXED_COST = [
  /^\$1\$[./A-Za-z0-9]{1,8}\$[./A-Za-z0-9]{22}$/,
  /^\$y\$j9T\$[./A-Za-z0-9]{1,86}\$[./A-Za-z0-9]{43}$/,
];

/**
 * Returns the password hashes of an htpasswd file by user name. Only hashes that crypt(3) can verify are accepted.
 * Throws ShoalError `invalid-argument`. The message has a line number but never quotes the file, which can contain a
 * password.
 */
export function parseHtpasswd(bytes: Uint8Array): Record<string, string> {
  const hashes = new Map<string, string>();
  for (const [index, text] of decodeText(bytes).split('\n').entries()) {
    // Concatenated files have a byte order mark in the middle, which `trim` removes.
    const line = text.trim();
    if (line === '' || line.startsWith('#')) continue;
    // Apache and nginx ignore a third field, which holds a comment.
    const [user = '', hash] = line.split(':').map((field) => field.trim());
    const problem = hashes.has(user)
      ? 'repeats a user name: remove one entry'
      : problemOf(user, hash);
    if (problem !== undefined) throw invalid(`line ${index + 1} ${problem}`);
    hashes.set(user, hash ?? '');
    if (hashes.size > MAX_USERS) throw invalid(`the file has more than ${MAX_USERS} users`);
  }
  if (hashes.size === 0) throw invalid(`the file has no users: ${ADVICE}`);
  const byUser = Object.fromEntries(hashes);
  if (estimatedLoadMs(byUser) > MAX_LOAD_MS) {
    throw invalid(
      'the proxies would need too long to load these hashes: use fewer users, or the default cost of "htpasswd -B"',
    );
  }
  return byUser;
}

/** Returns the approximate time in which a proxy loads the result of `parseHtpasswd`. */
export function estimatedLoadMs(hashes: Readonly<Record<string, string>>): number {
  return Object.values(hashes).reduce((sum, hash) => sum + estimatedMs(hash), 0);
}

/** Returns the approximate CPU time of computing a valid hash once. */
function estimatedMs(hash: string): number {
  const cost = BCRYPT.exec(hash)?.[1];
  if (cost !== undefined) return 70 * 2 ** (Number(cost) - 10);
  const sha = SHA256_CRYPT.exec(hash) ?? SHA512_CRYPT.exec(hash);
  if (sha !== null) return 3.5 * (Number(sha[1] ?? 5000) / 5000);
  return hash.startsWith('$y$') ? 35 : 1;
}

function problemOf(user: string, hash: string | undefined): string | undefined {
  if (hash === undefined) return `is not in the format USER:HASH: ${ADVICE}`;
  if (!USER_NAME.test(user)) {
    return 'has an invalid user name: use up to 64 ASCII letters, digits and the characters . _ @ + -, starting with a letter or digit';
  }
  const cost = BCRYPT.exec(hash)?.[1];
  if (cost !== undefined) {
    return Number(cost) <= MAX_BCRYPT_COST
      ? undefined
      : `has the bcrypt cost ${cost}, which would stall the proxies: ${ADVICE}, and a cost (-C) of at most ${MAX_BCRYPT_COST}`;
  }
  const sha = SHA256_CRYPT.exec(hash) ?? SHA512_CRYPT.exec(hash);
  if (sha !== null) {
    return Number(sha[1] ?? 0) <= MAX_SHA_ROUNDS
      ? undefined
      : `has more than ${MAX_SHA_ROUNDS} rounds, which would stall the proxies: ${ADVICE}`;
  }
  return FIXED_COST.some((format) => format.test(hash))
    ? undefined
    : `${unsupportedFormat(hash)}: ${ADVICE}`;
}

function unsupportedFormat(hash: string): string {
  if (hash.startsWith('$$')) return 'has doubled dollar signs, which only a Compose file needs';
  if (hash.startsWith('$apr1$')) {
    return "has an apr1 hash, which is htpasswd's default but which the proxies cannot verify";
  }
  if (/^[./A-Za-z0-9]{13}$/.test(hash)) {
    return 'has a password in clear text, or a DES hash, which covers only eight characters of the password';
  }
  if (hash.startsWith('{')) return 'has a SHA-1 hash, which the proxies cannot verify';
  return hash.startsWith('$')
    ? 'has a hash that is incomplete or has an unsupported format'
    : 'has a password in clear text, or a hash whose dollar signs a shell has expanded';
}

function invalid(message: string): ShoalError {
  return new ShoalError('invalid-argument', message);
}
