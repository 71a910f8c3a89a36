import { createHash, randomBytes, type ScryptOptions, scrypt, timingSafeEqual } from 'node:crypto';
import { Limiter } from '../../../../shared/async/limiter.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import type { Secrets } from '../deps.ts';

/** OWASP's recommended scrypt parameters for low memory use, with three passes over 32 MiB. */
const COST = { N: 2 ** 15, r: 8, p: 3 } as const;
const MAX_MEMORY_BYTES = 64 * 1024 * 1024;
const KEY_BYTES = 32;
const SALT_BYTES = 16;
/**
 * Maximum number of concurrent hashes. Each occupies memory and a thread pool thread, so more would block the manager's
 * file I/O.
 */
const MAX_CONCURRENT = 1;
const MAX_WAITING = 16;

/** Returns the hash functions. Passwords are hashed with scrypt and stored as `scrypt$N$r$p$salt$key`. */
export function systemSecrets(): Secrets {
  const limiter = new Limiter(MAX_CONCURRENT);
  let waiting = 0;
  const derive = async (password: string, salt: Buffer, cost: ScryptOptions): Promise<Buffer> => {
    if (waiting >= MAX_WAITING) {
      throw new ShoalError(
        'resource-exhausted',
        'too many concurrent sign-in attempts: try again in a moment',
      );
    }
    waiting += 1;
    try {
      return await limiter.run(() => scryptKey(password, salt, cost));
    } finally {
      waiting -= 1;
    }
  };
  const hashOf = (cost: typeof COST, salt: Buffer, key: Buffer) =>
    ['scrypt', cost.N, cost.r, cost.p, salt.toString('base64'), key.toString('base64')].join('$');
  const dummyHash = hashOf(COST, Buffer.alloc(SALT_BYTES), Buffer.alloc(KEY_BYTES));
  return {
    async hashPassword(password) {
      const salt = randomBytes(SALT_BYTES);
      return hashOf(COST, salt, await derive(password, salt, COST));
    },
    async isPassword(password, hash) {
      const [kind, N, r, p, salt = '', key = ''] = (hash || dummyHash).split('$');
      if (kind !== 'scrypt') {
        throw new ShoalError(
          'internal',
          'the stored password hash has a format that this version does not support',
        );
      }
      const cost = { N: Number(N), r: Number(r), p: Number(p) };
      const wanted = Buffer.from(key, 'base64');
      const found = await derive(password, Buffer.from(salt, 'base64'), cost);
      return found.length === wanted.length && timingSafeEqual(found, wanted) && Boolean(hash);
    },
    digest: (secret) => createHash('sha256').update(secret).digest(),
  };
}

function scryptKey(password: string, salt: Buffer, cost: ScryptOptions): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    // Normalize the password, because different keyboards can encode the same character differently.
    const text = password.normalize('NFKC');
    scrypt(text, salt, KEY_BYTES, { ...cost, maxmem: MAX_MEMORY_BYTES }, (error, key) => {
      if (error === null) resolve(key);
      else reject(error);
    });
  });
}
