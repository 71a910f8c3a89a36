import { guessedText } from '../../shared/migrations/format-2/guessed-text.ts';
import { decodeText } from '../../shared/text/decode.ts';

/**
 * A passphrase as this version reads it (`value`), and the variants with which an older version may have encrypted a
 * backup (`legacyVariants`). Older versions decoded the file as UTF-8 and split only on `\n`, so they kept carriage
 * returns and byte order marks.
 */
export type Passphrase = Readonly<{ value: string; legacyVariants: readonly string[] }>;

/** Returns the passphrase for a string that was typed or read from the environment. */
export function passphraseOf(given: string): Passphrase {
  const passphrase = firstLine(given.replace(/^\uFEFF/, ''));
  return {
    value: passphrase,
    legacyVariants: otherVariants(passphrase, [
      given,
      ...encodedVariants(passphrase).map(legacyDecoding),
    ]),
  };
}

/** Returns the passphrase for a file, given its decoded text and its raw bytes. */
export function passphraseOfFile(text: string, bytes: Uint8Array): Passphrase {
  const { value, legacyVariants } = passphraseOf(firstLine(text));
  return {
    value,
    legacyVariants: otherVariants(value, [legacyDecoding(bytes), ...legacyVariants]),
  };
}

/**
 * Decodes the passphrase file of an existing backup or key. A file that is not UTF-8 is read as by the release that
 * accepted it. A wrong guess only fails to decrypt.
 */
export function existingPassphraseText(bytes: Uint8Array): string {
  try {
    return decodeText(bytes);
  } catch {
    return guessedText(bytes) ?? legacyDecoding(bytes);
  }
}

const firstLine = (text: string) => text.split(/\r?\n|\r/, 1)[0] ?? '';

const otherVariants = (passphrase: string, readings: readonly string[]) =>
  [...new Set(readings)].filter((reading) => reading !== passphrase && reading !== '');

function legacyDecoding(bytes: Uint8Array): string {
  return new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes).split('\n', 1)[0] ?? '';
}

/**
 * Encodes the passphrase with all common encodings and line endings. The file that was used to encrypt a backup may be
 * lost, and the user may type the passphrase instead.
 */
function encodedVariants(passphrase: string): Uint8Array[] {
  return ['\r\n', '', '\n'].flatMap((end) => {
    const line = passphrase + end;
    return [
      new TextEncoder().encode(line),
      new TextEncoder().encode(`\uFEFF${line}`),
      utf16(`\uFEFF${line}`, true),
      utf16(`\uFEFF${line}`, false),
      ...singleBytes(line),
    ];
  });
}

function utf16(text: string, isLittleEndian: boolean): Uint8Array {
  const view = new DataView(new ArrayBuffer(text.length * 2));
  for (let at = 0; at < text.length; at++) {
    view.setUint16(at * 2, text.charCodeAt(at), isLittleEndian);
  }
  return new Uint8Array(view.buffer);
}

/**
 * Encodes the text as Latin-1, if possible. This also covers most other single-byte code pages, because older versions
 * decoded the file as UTF-8, which maps their non-ASCII bytes to the same replacement character.
 */
function singleBytes(text: string): Uint8Array[] {
  if (!/^[\0-\u00FF]*$/.test(text)) return [];
  return [Uint8Array.from(text, (character) => character.charCodeAt(0))];
}
