import type { ClientSecrets } from '../../../builder/types.ts';

/** Minimum length to redact. Shorter strings occur in unrelated text and are useless as secrets. */
const MIN_LENGTH = 4;
const MIN_LINE_LENGTH = 8;
/** Maximum number of lines of one secret that are redacted individually. Real keys have far fewer. */
const MAX_LINES = 100;
const STAR = 0x2a;
const HIDDEN = '***';
/** Matches the credentials in a URL such as `https://user:password@host`. */
const IN_ADDRESS = /(\w:\/\/)([^/\s@"']+)@/g;

/** The secret values of one build, which must be redacted before anything is written to disk. */
export class SecretRedactor {
  readonly #secrets = new Set<string>();

  /** Adds a secret. Also adds each of its lines, because build output often has a prefix on every line. */
  add(value: Uint8Array | string): void {
    const text = Buffer.from(value).toString('latin1').trim();
    if (text.length >= MIN_LENGTH) this.#secrets.add(text);
    for (const line of text.split('\n', MAX_LINES)) {
      if (line.trim().length >= MIN_LINE_LENGTH) this.#secrets.add(line.trim());
    }
  }

  /** Adds the passwords or tokens of any URLs in `address`. */
  addFrom(address: string): void {
    for (const [, , user = ''] of address.matchAll(IN_ADDRESS)) {
      this.add(user.slice(user.indexOf(':') + 1));
    }
  }

  hide(text: string): string {
    let shown = text.replace(IN_ADDRESS, `$1${HIDDEN}@`);
    for (const each of this.#longestFirst()) shown = shown.replaceAll(utf8(each), HIDDEN);
    return shown;
  }

  /** Overwrites secrets with asterisks in place, including secrets that span several of the buffers in `pieces`. */
  redact(pieces: readonly Uint8Array[]): void {
    if (this.#secrets.size === 0) return;
    // Latin-1 decodes each byte to one character, so string offsets equal byte offsets.
    const all = Buffer.concat(pieces).toString('latin1');
    for (const text of this.#secrets) {
      for (let at = all.indexOf(text); at >= 0; at = all.indexOf(text, at + text.length)) {
        redactRange(pieces, at, at + text.length);
      }
    }
  }

  /** Returns the secrets from longest to shortest, because a longer one can contain a shorter one. */
  #longestFirst(): readonly string[] {
    return [...this.#secrets].sort((a, b) => b.length - a.length);
  }
}

/** Wraps `client` so that every secret and credential that it returns is added to `texts`. */
export function trackSecrets(client: ClientSecrets, texts: SecretRedactor): ClientSecrets {
  return {
    secret: async (id, signal) => {
      const value = await client.secret(id, signal);
      if (value !== undefined) texts.add(value);
      return value;
    },
    credentials: async (registry, signal) => {
      const auth = await client.credentials(registry, signal);
      if (auth !== undefined)
        for (const each of [auth.password, auth.identityToken, auth.registryToken ?? ''])
          texts.add(each);
      return auth;
    },
    sshSocket: (id, signal) => client.sshSocket(id, signal),
  };
}

function redactRange(pieces: readonly Uint8Array[], begin: number, end: number): void {
  let start = 0;
  for (const piece of pieces) {
    if (start >= end) return;
    piece.fill(STAR, Math.max(0, begin - start), Math.max(0, Math.min(piece.length, end - start)));
    start += piece.length;
  }
}

function utf8(bytes: string): string {
  return Buffer.from(bytes, 'latin1').toString('utf8');
}
