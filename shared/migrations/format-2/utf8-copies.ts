// Adds a UTF-8 copy to each secret and config whose encoding the releases up to 0.7.0 guessed. The data itself stays,
// because tasks mount it.

import type { Config, Secret, Utf8Copy } from '../../gen/shoal/v1/objects.ts';
import { StackValues } from '../../gen/shoal/v1/releases.ts';
import { STACK_VALUES_LABEL } from '../../labels/names.ts';
import type { Conversion } from '../types.ts';
import { decodeAs, guessedText } from './guessed-text.ts';

const MAX_BUNDLE_BYTES = 64 * 1024;

export const SECRET_COPIES: Conversion<'secret'> = {
  table: 'secret',
  convert(secret) {
    const { spec } = secret;
    if (spec === undefined || secret.utf8Copy !== undefined) return secret;
    const utf8Copy =
      spec.labels[STACK_VALUES_LABEL] === undefined
        ? copyOfText(bundleText(spec.data) ?? guessedText(spec.data))
        : copyOfValues(spec.data);
    return utf8Copy ? { ...secret, utf8Copy } : secret;
  },
  revert: withoutCopy,
};

export const CONFIG_COPIES: Conversion<'config'> = {
  table: 'config',
  convert(config) {
    if (config.spec === undefined || config.utf8Copy !== undefined) return config;
    const utf8Copy = copyOfText(guessedText(config.spec.data));
    return utf8Copy ? { ...config, utf8Copy } : config;
  },
  revert: withoutCopy,
};

function withoutCopy<T extends Secret | Config>(file: T): T {
  return file.utf8Copy === undefined ? file : { ...file, utf8Copy: undefined };
}

function copyOfText(text: string | undefined): Utf8Copy | undefined {
  return text === undefined ? undefined : { data: Buffer.from(text), files: {} };
}

function copyOfValues(data: Uint8Array): Utf8Copy | undefined {
  let values: StackValues;
  try {
    values = StackValues.decode(data);
  } catch {
    return undefined; // Before 0.7.0, any secret could have the label.
  }
  const copies = Object.entries(values.files).flatMap(([name, content]) => {
    const text = guessedText(content);
    return text === undefined ? [] : [[name, Buffer.from(text)] as const];
  });
  if (copies.length === 0) return undefined;
  return { data: Buffer.alloc(0), files: Object.fromEntries(copies) };
}

/**
 * Returns the ASCII text of a certificate with its key, unless the data is UTF-8. 0.7.0 found the PEM blocks in any mix of
 * encodings, by dropping the NUL bytes.
 */
function bundleText(data: Uint8Array): string | undefined {
  if (data.length > MAX_BUNDLE_BYTES) return undefined;
  if (!data.includes(0) && decodeAs('utf-8', data) !== undefined) return undefined;
  const text = Buffer.from(data.filter((byte) => byte > 0 && byte < 0x80)).toString();
  return text.includes('CERTIFICATE-----') && text.includes('PRIVATE KEY-----') ? text : undefined;
}
