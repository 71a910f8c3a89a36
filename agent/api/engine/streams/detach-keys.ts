import { HttpError } from '../../http/http.ts';

/** ctrl-p, ctrl-q. */
const DEFAULT = [16, 17];
/** Characters whose control codes follow those of the letters, starting at 27. */
const BRACKETS = '[\\]^_';

/**
 * Parses a detach sequence such as `ctrl-p,ctrl-q` or `a,ctrl-c` into bytes. An empty result disables detaching. The
 * default sequence applies only with a TTY, because input without a TTY can be arbitrary binary data. Throws HttpError
 * 400.
 */
export function detachKeys(text: string, tty: boolean): readonly number[] {
  if (text === '') return tty ? DEFAULT : [];
  return text.split(',').map((key) => {
    const code = key.length === 1 ? key.charCodeAt(0) : controlCode(key);
    if (code < 0 || code > 127) throw new HttpError(400, `Invalid detach keys (${text}) provided`);
    return code;
  });
}

function controlCode(key: string): number {
  const [, name = ''] = /^ctrl-(.)$/.exec(key) ?? [];
  if (name === '') return -1;
  if (name === '@') return 0;
  if (/[a-z]/i.test(name)) return name.toLowerCase().charCodeAt(0) - 96;
  const at = BRACKETS.indexOf(name);
  return at < 0 ? -1 : 27 + at;
}

/** Detects the detach sequence in a client's input, even if the sequence is split across chunks. */
export class DetachDetector {
  readonly #keys: readonly number[];
  /** Number of keys matched so far. They are withheld until the sequence either completes or stops matching. */
  #typed = 0;

  constructor(keys: readonly number[]) {
    this.#keys = keys;
  }

  push(data: Uint8Array): { data: Uint8Array; isDetached: boolean } {
    const keys = this.#keys;
    const [first = -1] = keys;
    // Fast path for the common case, so that bulk input is not scanned byte by byte.
    if (this.#typed === 0 && !data.includes(first)) return { data, isDetached: false };
    const passed: number[] = [];
    for (const byte of data) {
      if (byte !== keys[this.#typed]) {
        passed.push(...keys.slice(0, this.#typed));
        this.#typed = 0;
      }
      if (byte !== keys[this.#typed]) {
        passed.push(byte);
        continue;
      }
      this.#typed += 1;
      if (this.#typed < keys.length) continue;
      this.#typed = 0;
      return { data: Uint8Array.from(passed), isDetached: true };
    }
    return { data: Uint8Array.from(passed), isDetached: false };
  }

  /** Returns the withheld bytes. Call this when the input ends. */
  rest(): Uint8Array {
    return Uint8Array.from(this.#keys.slice(0, this.#typed));
  }
}

/**
 * Copies a client's input to a process's stdin. Returns true and stops reading `input` when it finds the detach
 * sequence. Returns false at the end of the input.
 */
export async function forwardInput(
  process: Readonly<{ writeStdin(data: Uint8Array): Promise<void> }>,
  input: AsyncIterable<Uint8Array>,
  keys: readonly number[],
): Promise<boolean> {
  const watch = new DetachDetector(keys);
  for await (const typed of input) {
    const { data, isDetached } = watch.push(typed);
    if (data.length > 0) await process.writeStdin(data);
    if (isDetached) return true;
  }
  const rest = watch.rest();
  if (rest.length > 0) await process.writeStdin(rest);
  return false;
}
