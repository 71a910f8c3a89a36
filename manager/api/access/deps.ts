import type { Clock } from '../../../shared/clock.ts';
import type { Random } from '../../../shared/random.ts';
import type { ReadView, Writer } from '../../store/types.ts';

/** One-way hash functions, implemented in `io/secrets.ts`. */
export interface Secrets {
  /** Hashes a password with a new salt. It deliberately takes a few tenths of a second. */
  hashPassword(password: string): Promise<string>;
  /**
   * Verifies a password. Without a hash it returns false but takes equally long, so timing does not reveal which users
   * exist.
   */
  isPassword(password: string, hash: string | undefined): Promise<boolean>;
  /** Hashes a random secret. Such a secret cannot be guessed, so a single fast round is enough. */
  digest(secret: string): Uint8Array;
}

export type AccessDeps = Readonly<{
  store: ReadView;
  writer: Writer;
  clock: Clock;
  random: Random;
  secrets: Secrets;
  /** Returns the digest that identifies a root certificate in a token. */
  rootDigest: (certificatePem: string) => string;
}>;
