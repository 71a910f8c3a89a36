const MAX_LENGTH = 300;
const MIN_SECRET_LENGTH = 3;

/**
 * Makes a server's error message safe to store and display. The result is one line of at most 300 characters, with
 * `secrets` masked. For example, Redis echoes the arguments of an unknown command, which could be AUTH.
 */
export function redact(text: string, secrets: readonly string[]): string {
  let clean = text;
  // Mask the longest secret first, because one secret can contain another.
  for (const secret of [...secrets].sort((a, b) => b.length - a.length)) {
    if (secret.length >= MIN_SECRET_LENGTH) clean = clean.replaceAll(secret, '***');
  }
  const line = clean.replaceAll(/[\p{Cc}\s]+/gu, ' ').trim();
  return line.length <= MAX_LENGTH ? line : `${line.slice(0, MAX_LENGTH - 1)}…`;
}
