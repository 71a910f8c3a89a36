// Saves text as editors and shells do on other systems.

type Encoders = Readonly<Record<string, (text: string) => Buffer>>;

const crlf = (text: string) => text.replaceAll('\n', '\r\n');
const utf16 = (text: string) => Buffer.from(text, 'utf16le');

/** The forms that must give the same result as UTF-8 with LF line endings. */
export const SUPPORTED_FORMS = {
  CRLF: (text) => Buffer.from(crlf(text)),
  'UTF-8 with a mark': (text) => Buffer.from(`\uFEFF${crlf(text)}`),
  'UTF-16LE with a mark': (text) => utf16(`\uFEFF${crlf(text)}`),
  'UTF-16BE with a mark': (text) => utf16(`\uFEFF${crlf(text)}`).swap16(),
} satisfies Encoders;

/** The forms that the releases up to 0.7.0 guessed. The text must be Latin-1, and not only ASCII. */
export const GUESSED_FORMS = {
  'windows-1252': (text) => Buffer.from(crlf(text), 'latin1'),
  'UTF-16LE without a mark': (text) => utf16(crlf(text)),
  'UTF-16BE without a mark': (text) => utf16(crlf(text)).swap16(),
} satisfies Encoders;
