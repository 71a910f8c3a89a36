import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js';
import { ShoalError } from '../errors.ts';

/**
 * Decodes text in UTF-8, or in the UTF-16 that its byte order mark declares. The result has no mark, and LF line endings.
 * Throws ShoalError `invalid-argument` for any other input. The message starts with `subject` and never quotes the text.
 */
export function decodeText(bytes: Uint8Array, subject = 'the file'): string {
  let text: string;
  try {
    text = new TextDecoder(getBOMEncoding(bytes) ?? 'utf-8', { fatal: true }).decode(bytes);
  } catch {
    throw notUtf8(subject);
  }
  // ASCII in UTF-32, or in UTF-16 without a mark, decodes without an error, but with NUL between the characters.
  if (text.includes('\0')) throw notUtf8(subject);
  // TextEdit saves this format by default. Its markup would silently become part of a password.
  if (text.startsWith('{\\rtf'))
    throw new ShoalError(
      'invalid-argument',
      `${subject} is rich text (RTF): save it as plain text`,
    );
  return text.replace(/\r\n?/g, '\n');
}

/**
 * Like `decodeText`, for a file that a client has sent as a JSON string. Docker's client sends U+FFFD in place of the bytes
 * that are not UTF-8.
 */
export function receivedText(text: string, subject: string): string {
  if (text.includes('\uFFFD')) throw notUtf8(subject);
  return decodeText(new TextEncoder().encode(text), subject);
}

function notUtf8(subject: string): ShoalError {
  return new ShoalError('invalid-argument', `${subject} is not UTF-8 text: save it as UTF-8`);
}
