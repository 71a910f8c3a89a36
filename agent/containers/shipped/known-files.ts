import type { Clock } from '../../../shared/clock.ts';

type Stamp = Readonly<{ ino: number; size: number; ctimeMs: number }>;

/** Two changes within a short time can have the same timestamp, so a file that has changed this recently is read again. */
const SETTLE_MS = 5_000;

/** Remembers the fingerprints of one volume's files for as long as their inode, size and ctime stay the same. */
export class KnownFiles {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #files = new Map<string, Readonly<{ stamp: string; fingerprint: string }>>();

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  async fingerprintOf(
    path: string,
    { ino, size, ctimeMs }: Stamp,
    read: () => Promise<string | undefined>,
  ): Promise<string | undefined> {
    const stamp = `${ino} ${size} ${ctimeMs}`;
    const known = this.#files.get(path);
    if (known?.stamp === stamp) return known.fingerprint;
    const isSettled = this.#clock.now() - ctimeMs > SETTLE_MS;
    const fingerprint = await read();
    if (isSettled && fingerprint !== undefined) this.#files.set(path, { stamp, fingerprint });
    return fingerprint;
  }
}
