import type { ClientSecrets } from '../../../build/types.ts';

/** Shorter ones stand in any text, and protect nothing. */
const LEAST_LENGTH = 4;
const LEAST_LINE_LENGTH = 8;
/** Of one secret: far more than any key has. */
const MOST_LINES = 100;
const STAR = 0x2a;
const HIDDEN = '***';
/** `https://user:password@host`. */
const IN_ADDRESS = /(\w:\/\/)([^/\s@"']+)@/g;

/** Texts of one build that must not stay on the disk. */
export class SecretTexts {
  readonly #texts = new Set<string>();

  /** Each line by itself, too: output often has something before each. */
  add(value: Uint8Array | string): void {
    const text = Buffer.from(value).toString('latin1').trim();
    if (text.length >= LEAST_LENGTH) this.#texts.add(text);
    for (const line of text.split('\n', MOST_LINES)) {
      if (line.trim().length >= LEAST_LINE_LENGTH) this.#texts.add(line.trim());
    }
  }

  /** What addresses have before their host. */
  addFrom(address: string): void {
    for (const [, , user = ''] of address.matchAll(IN_ADDRESS)) {
      this.add(user.slice(user.indexOf(':') + 1));
    }
  }

  hide(text: string): string {
    let shown = text.replace(IN_ADDRESS, `$1${HIDDEN}@`);
    for (const each of this.#ordered()) shown = shown.replaceAll(utf8(each), HIDDEN);
    return shown;
  }

  /** In place, also where one begins in a piece and ends in another. */
  blot(pieces: readonly Uint8Array[]): void {
    if (this.#texts.size === 0) return;
    // One character for each byte.
    const all = Buffer.concat(pieces).toString('latin1');
    for (const text of this.#texts) {
      for (let at = all.indexOf(text); at >= 0; at = all.indexOf(text, at + text.length)) {
        blotRange(pieces, at, at + text.length);
      }
    }
  }

  /** The longest first: it may contain others. */
  #ordered(): readonly string[] {
    return [...this.#texts].sort((a, b) => b.length - a.length);
  }
}

/** Notes what a build is given. */
export function notedSecrets(client: ClientSecrets, texts: SecretTexts): ClientSecrets {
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

function blotRange(pieces: readonly Uint8Array[], begin: number, end: number): void {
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
