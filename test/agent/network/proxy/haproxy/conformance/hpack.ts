// The part of RFC 7541 that HAProxy sends, which has neither Huffman codes nor a dynamic table.

import type { Fields } from './wire.ts';

const STATIC_TABLE =
  `:authority :method=GET :method=POST :path=/ :path=/index.html :scheme=http :scheme=https
  :status=200 :status=204 :status=206 :status=304 :status=400 :status=404 :status=500 accept-charset accept-encoding
  accept-language accept-ranges accept access-control-allow-origin age allow authorization cache-control
  content-disposition content-encoding content-language content-length content-location content-range content-type
  cookie date etag expect expires from host if-match if-modified-since if-none-match if-range if-unmodified-since
  last-modified link location max-forwards proxy-authenticate proxy-authorization range referer refresh retry-after
  server set-cookie strict-transport-security transfer-encoding user-agent vary via www-authenticate`
    .split(/\s+/)
    .map((entry) => entry.split('='));

export function encodeFields(fields: Fields): Buffer {
  return Buffer.concat(
    fields.flatMap(([name, value]) => [Buffer.of(0), literal(name), literal(value)]),
  );
}

function literal(text: string): Buffer {
  const length = [Math.min(text.length, 127)];
  for (let rest = text.length - 127; rest >= 0; rest = rest < 128 ? -1 : rest >> 7) {
    length.push(rest < 128 ? rest : 128 | (rest & 127));
  }
  return Buffer.concat([Buffer.from(length), Buffer.from(text, 'latin1')]);
}

export function decodeFields(block: Buffer): Fields {
  let offset = 0;
  const integer = (bits: number) => {
    const mask = 2 ** bits - 1;
    let value = block.readUInt8(offset++) & mask;
    for (let shift = 0, more = value === mask; more; shift += 7) {
      const byte = block.readUInt8(offset++);
      value += (byte & 127) << shift;
      more = byte >= 128;
    }
    return value;
  };
  const string = () => {
    const length = integer(7);
    offset += length;
    return block.toString('latin1', offset - length, offset);
  };
  const fields: [string, string][] = [];
  while (offset < block.length) {
    const first = block.readUInt8(offset);
    if (first >= 128) {
      const [name = '', value = ''] = STATIC_TABLE[integer(7) - 1] ?? [];
      fields.push([name, value]);
    } else if (first >> 5 === 1) {
      // An update of the dynamic table's size.
      integer(5);
    } else {
      const index = integer(first >= 64 ? 6 : 4);
      fields.push([index === 0 ? string() : (STATIC_TABLE[index - 1]?.[0] ?? ''), string()]);
    }
  }
  return fields;
}
