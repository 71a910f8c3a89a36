// The limits of a release, which the client checks before it changes anything.

const MAX_NOTE = 500;
/** How long each wait of a release lasts if the request has no timeout. */
export const DEFAULT_RELEASE_TIMEOUT_MS = 900_000;
export const MAX_EXPIRY_MS = 10 * 365 * 86_400_000;
/** Maximum size of a release's Compose files and variables together. It is below the size limit of a secret. */
export const MAX_SOURCE_BYTES = 480 << 10;

/** Returns the size that counts toward `MAX_SOURCE_BYTES`. */
export function sourceBytes(source: unknown): number {
  return new TextEncoder().encode(JSON.stringify(source)).length;
}

/** Returns why a text cannot be the note of a release, or undefined if it can. */
export function noteProblem(note: string): string | undefined {
  if (note.length <= MAX_NOTE && !/\p{Cc}/u.test(note)) return undefined;
  return `the note must be one line of at most ${MAX_NOTE} characters`;
}

/** Converts any text, such as a commit message, to a valid note. The result is the beginning of its first line. */
export function noteOf(text: string): string {
  const [line = ''] = text.trim().split(/[\r\n]/);
  // The cut can split a surrogate pair.
  return line
    .replace(/\p{Cc}/gu, ' ')
    .slice(0, MAX_NOTE)
    .replace(/\p{Cs}$/u, '')
    .trimEnd();
}

/** Explains why a temporary stack cannot declare a volume as its own. */
export function foreignVolumeText(stack: string, volume: string): string {
  return `volume ${volume} belongs to another stack, and ${stack} is temporary: remove the volume's "name" to get a separate volume, or declare it "external: true" to use that data`;
}
