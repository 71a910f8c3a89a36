import { bytesOf, type Encoder, severityOf } from './encoder.ts';
import type { LogMessage } from './line-parts.ts';
import type { Origin } from './origin.ts';

const NEWLINE = 10;

/**
 * Returns an encoder for journald's native protocol. It sets the fields used by queries such as `journalctl
 * CONTAINER_NAME=web`.
 */
export function journaldEncoder(origin: Origin): Encoder {
  const fields = {
    ...Object.fromEntries(
      Object.entries(origin.extra).map(([key, value]) => [fieldName(key), value]),
    ),
    CONTAINER_ID: origin.containerId.slice(0, 12),
    CONTAINER_ID_FULL: origin.containerId,
    CONTAINER_NAME: origin.name,
    CONTAINER_TAG: origin.tag,
    IMAGE_NAME: origin.image,
    SYSLOG_IDENTIFIER: origin.tag,
  };
  const common = Buffer.concat([
    ...Object.entries(fields).map(([key, value]) => field(key, bytesOf(value))),
  ]);
  return (line) => {
    return [
      Buffer.concat([
        common,
        field('PRIORITY', bytesOf(String(severityOf(line)))),
        field('SYSLOG_TIMESTAMP', bytesOf(line.at)),
        ...partialFields(line),
        field('MESSAGE', line.data),
      ]),
    ];
  };
}

function partialFields({ part }: LogMessage): Uint8Array[] {
  if (part === undefined) return [];
  return Object.entries({
    CONTAINER_PARTIAL_ID: part.id,
    CONTAINER_PARTIAL_ORDINAL: part.ordinal,
    CONTAINER_PARTIAL_LAST: part.isLast,
    ...(!part.isLast && { CONTAINER_PARTIAL_MESSAGE: true }),
  }).map(([name, value]) => field(name, bytesOf(String(value))));
}

/** Encodes one field. A value that contains a newline is prefixed with its length. */
function field(name: string, value: Uint8Array): Uint8Array {
  if (!value.includes(NEWLINE))
    return Buffer.concat([bytesOf(`${name}=`), value, Uint8Array.of(NEWLINE)]);
  const length = new Uint8Array(8);
  new DataView(length.buffer).setUint32(0, value.length, true);
  return Buffer.concat([bytesOf(`${name}\n`), length, value, Uint8Array.of(NEWLINE)]);
}

/**
 * Converts a key to a journal field name, which consists of uppercase letters, digits and underscores and cannot start
 * with an underscore.
 */
function fieldName(key: string): string {
  return key
    .toUpperCase()
    .replace(/[^A-Z0-9_]/g, '_')
    .replace(/^_+/, '');
}
