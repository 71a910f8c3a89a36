import { ShoalError } from '../errors.ts';

export type TextEncoding = 'utf-8' | 'utf-16le' | 'utf-16be' | 'windows-1252';

/** Decoded text without a byte order mark and with LF line endings, and its original encoding. */
export type DecodedText = Readonly<{ text: string; encoding: TextEncoding }>;

const MARKS: readonly (readonly [TextEncoding, readonly number[]])[] = [
  ['utf-8', [0xef, 0xbb, 0xbf]],
  ['utf-16le', [0xff, 0xfe]],
  ['utf-16be', [0xfe, 0xff]],
];

/**
 * Decodes a user-written text file in UTF-8, UTF-16 or windows-1252, with or without a byte order mark, and with any
 * line endings. Throws ShoalError `invalid-argument` if the encoding is ambiguous, because a wrong guess would silently
 * change a passphrase or name. Secret and config payloads are raw bytes and are never decoded.
 */
export function decodeText(bytes: Uint8Array): DecodedText {
  const encoding = encodingOf(bytes);
  const decoded = decodeAs(encoding, bytes);
  if (decoded === undefined) throw refused(`the text is damaged: not valid ${nameOf(encoding)}`);
  if (UNPRINTABLE.test(decoded))
    throw refused('the file contains control characters, so it is not plain text');
  if (decoded.startsWith('{\\rtf')) throw refused('the file is rich text (RTF), not plain text');
  if (encoding === 'windows-1252' && UNLIKELY_WESTERN.some((pattern) => pattern.test(decoded))) {
    throw refused('the file is neither UTF-8 nor UTF-16, and its code page cannot be detected');
  }
  return { text: decoded.replace(/\r\n?/g, '\n'), encoding };
}

/**
 * Like `decodeText`, but for JSON. Any valid UTF-8 is accepted as is, because programs can put any character in a JSON
 * string.
 */
export function decodeJsonText(bytes: Uint8Array): string {
  const text = bytes.includes(0) ? undefined : decodeAs('utf-8', bytes);
  return text ?? decodeText(bytes).text;
}

/**
 * Repairs an ASCII token or PEM text that a client read from a file while assuming UTF-8. Removes the remains of a byte
 * order mark and the NUL bytes of UTF-16.
 */
export function asciiText(text: string): string {
  return text.replace(/[\0\uFEFF\uFFFD]/g, '').replace(/\r\n?/g, '\n');
}

/**
 * Replaces control characters, including newlines, with `?`, so that untrusted text cannot control a terminal or span
 * several lines.
 */
export function printable(text: string): string {
  return text.replaceAll(/\p{Cc}/gu, '?');
}

/** Matches control characters other than tab, line feed, form feed and carriage return. */
const UNPRINTABLE = /(?![\t\n\f\r])\p{Cc}/u;

/**
 * Patterns that indicate another code page (Cyrillic, Greek, Central European, DOS, Mac or East Asian). Such bytes are
 * almost always valid windows-1252, but decode to words that no Western language has.
 */
const UNLIKELY_WESTERN = [
  /[À-ÿŠŒŽšœžŸƒ]{4}/u,
  /\p{Ll}[À-ÖØ-ÞŠŒŽŸ]/u,
  /\p{L}[¡-©«¬®-´¶¸¹»-¿‚„†‡ˆ‰‹›˜™•€×÷]\p{L}/u,
];

function encodingOf(bytes: Uint8Array): TextEncoding {
  if (startsWith(bytes, [0xff, 0xfe, 0, 0]) || startsWith(bytes, [0, 0, 0xfe, 0xff])) {
    throw refused('the file is UTF-32');
  }
  const marked = MARKS.find(([, mark]) => startsWith(bytes, mark));
  if (marked !== undefined) return marked[0];
  // Text never contains NUL, but UTF-16 has a NUL byte in every ASCII character.
  if (bytes.includes(0)) return unmarkedUtf16(bytes);
  return decodeAs('utf-8', bytes) === undefined ? 'windows-1252' : 'utf-8';
}

function unmarkedUtf16(bytes: Uint8Array): TextEncoding {
  let even = 0;
  let odd = 0;
  for (let at = 0; at < bytes.length; at++) {
    if (bytes[at] === 0) at % 2 === 0 ? even++ : odd++;
  }
  if (even === 0) return 'utf-16le';
  if (odd === 0) return 'utf-16be';
  // The wrong byte order produces unassigned characters. For example, a line feed becomes U+0A00.
  const isText = (encoding: TextEncoding) => {
    const decoded = decodeAs(encoding, bytes);
    return decoded !== undefined && !UNPRINTABLE.test(decoded) && !/[\p{Cn}\p{Co}]/u.test(decoded);
  };
  const [isLittle, isBig] = [isText('utf-16le'), isText('utf-16be')];
  if (isLittle === isBig) throw refused('the file contains NUL bytes, so it is not plain text');
  return isLittle ? 'utf-16le' : 'utf-16be';
}

/** Decodes the bytes, or returns undefined if they are not valid in that encoding. */
function decodeAs(encoding: TextEncoding, bytes: Uint8Array): string | undefined {
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

function startsWith(bytes: Uint8Array, mark: readonly number[]): boolean {
  return mark.every((byte, at) => bytes[at] === byte);
}

const nameOf = (encoding: TextEncoding) => encoding.toUpperCase();

function refused(why: string): ShoalError {
  return new ShoalError('invalid-argument', `${why}. Save it as plain text in UTF-8`);
}
