/** A shorter text, such as `true` or `8080`, also occurs inside other words by chance. */
export const MIN_MASKED_LENGTH = 6;
export const MASKED = '***';

/** The length of the surrounding text that decides whether a value is part of an address. */
const CONTEXT_LENGTH = 300;
const HOST = /^[a-z\d.-]+(:\d+)?$/i;
const TAG = /^\w[\w.-]*$/;
const VERSION = /^v?\d+(\.\d+)+/;

/** Replaces the given secrets in a text. */
export type Mask = (text: string) => string;

/**
 * Returns a mask for the secrets, also in their URL and JSON encodings. A short secret is masked only as a whole word. No
 * secret is masked where it is the host of a URL or the tag of an image.
 */
export function maskOf(secrets: readonly string[]): Mask {
  // The output arrives in lines, and one secret can contain another.
  const lines = secrets.flatMap((secret) => {
    const own = secret.trim().split('\n');
    return own.length === 1
      ? own
      : own.map((line) => line.trim()).filter(({ length }) => length >= MIN_MASKED_LENGTH);
  });
  const forms = lines.flatMap((line) => [
    line,
    encodeURIComponent(line.toWellFormed()),
    JSON.stringify(line).slice(1, -1),
  ]);
  const parts = [...new Set(forms)].filter(Boolean).sort((a, b) => b.length - a.length);
  return (text) => parts.reduce(withoutPart, text);
}

function withoutPart(text: string, part: string): string {
  return text.replaceAll(part, (_, at: number) => {
    const end = at + part.length;
    const before = text.slice(Math.max(0, at - CONTEXT_LENGTH), at);
    const after = text.slice(end, end + CONTEXT_LENGTH);
    const isChance = part.length < MIN_MASKED_LENGTH && isInWord(before, after);
    return isChance || isHost(before, part, after) || isTag(before, part, after) ? part : MASKED;
  });
}

/** MySQL's clients take the password directly after `-p`. */
function isInWord(before: string, after: string): boolean {
  return (/[a-z\d]$/i.test(before) && !/(^|\s)-p$/.test(before)) || /^[a-z\d]/i.test(after);
}

function isHost(before: string, part: string, after: string): boolean {
  return (
    HOST.test(part) && /:\/\/([^\s/@]*@)?$/.test(before) && /^(:\d+)?([\s/?#"',)]|$)/.test(after)
  );
}

/** `app:VALUE` can also be a user and a password, so the repository needs a path or the tag must be a version. */
function isTag(before: string, part: string, after: string): boolean {
  const [, repository] = /(?:^|[\s"'(=])([\w.-]+(?:(?::\d+)?(?:\/[\w.-]+)+)?):$/.exec(before) ?? [];
  return (
    repository !== undefined &&
    TAG.test(part) &&
    (repository.includes('/') || VERSION.test(part)) &&
    /^(@sha256:|[\s"',)]|$)/.test(after)
  );
}
