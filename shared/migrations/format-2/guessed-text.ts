// The encodings that the releases up to 0.7.0 guessed for text without a byte order mark.

/** Matches control characters other than tab, line feed, form feed and carriage return. */
const UNPRINTABLE = /(?![\t\n\f\r])\p{Cc}/u;

/** Patterns that indicate another code page than windows-1252. */
const UNLIKELY_WESTERN = [
  /[À-ÿŠŒŽšœžŸƒ]{4}/u,
  /\p{Ll}[À-ÖØ-ÞŠŒŽŸ]/u,
  /\p{L}[¡-©«¬®-´¶¸¹»-¿‚„†‡ˆ‰‹›˜™•€×÷]\p{L}/u,
];

/** The byte order marks of UTF-8, UTF-16 and UTF-32. The mark of UTF-32LE starts with that of UTF-16LE. */
const MARKS = [
  [0xef, 0xbb, 0xbf],
  [0xff, 0xfe],
  [0xfe, 0xff],
  [0, 0, 0xfe, 0xff],
];

/**
 * Returns the text that 0.7.0 read from bytes which it took for windows-1252, or for UTF-16 without a byte order mark.
 * Returns undefined if the bytes need no guess, or if 0.7.0 rejected them.
 */
export function guessedText(bytes: Uint8Array): string | undefined {
  if (MARKS.some((mark) => mark.every((byte, at) => bytes[at] === byte))) return undefined;
  const text = bytes.includes(0) ? unmarkedUtf16(bytes) : windows1252(bytes);
  if (text === undefined || UNPRINTABLE.test(text) || text.startsWith('{\\rtf')) return undefined;
  return text.replace(/\r\n?/g, '\n');
}

function windows1252(bytes: Uint8Array): string | undefined {
  if (decodeAs('utf-8', bytes) !== undefined) return undefined;
  const text = decodeAs('windows-1252', bytes);
  return UNLIKELY_WESTERN.some((pattern) => pattern.test(text ?? '')) ? undefined : text;
}

function unmarkedUtf16(bytes: Uint8Array): string | undefined {
  const hasNulAt = (parity: number) => bytes.some((byte, at) => byte === 0 && at % 2 === parity);
  if (!hasNulAt(0)) return decodeAs('utf-16le', bytes);
  if (!hasNulAt(1)) return decodeAs('utf-16be', bytes);
  // The wrong byte order produces unassigned characters. For example, a line feed becomes U+0A00.
  const texts = [decodeAs('utf-16le', bytes), decodeAs('utf-16be', bytes)].filter(
    (text) => text !== undefined && !UNPRINTABLE.test(text) && !/[\p{Cn}\p{Co}]/u.test(text),
  );
  return texts.length === 1 ? texts[0] : undefined;
}

export function decodeAs(encoding: string, bytes: Uint8Array): string | undefined {
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    return undefined;
  }
}
