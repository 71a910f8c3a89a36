import { largeValues } from './berkeley-db.ts';
import { SqliteFile } from './sqlite-table.ts';
import type { Package } from './types.ts';

/** Tag numbers of the fields in an rpm header. */
const TAGS = {
  name: 1000,
  version: 1001,
  release: 1002,
  epoch: 1003,
  license: 1014,
  arch: 1022,
  module: 5096,
};
const SOURCE_TAG = 1044;
const NUMBER = 4;
const TEXTS = [6, 8, 9];
const ENTRY_BYTES = 16;

/** Reads `rpmdb.sqlite`, the database of Fedora 33, RHEL 9 and later. */
export function rpmPackages(bytes: Uint8Array): Package[] {
  const found: Package[] = [];
  for (const [, header] of new SqliteFile(bytes).rows('Packages')) {
    if (Buffer.isBuffer(header)) found.push(...packageOf(header));
  }
  return found;
}

/** Reads `Packages`, the Berkeley DB database of RHEL 8 and earlier. */
export function berkeleyRpmPackages(bytes: Uint8Array): Package[] {
  return largeValues(bytes).flatMap(packageOf);
}

function packageOf(header: Buffer): Package[] {
  const fields = fieldsOf(header);
  const text = (tag: number) => {
    const value = fields.get(tag);
    return typeof value === 'string' ? value : undefined;
  };
  const [name, version, release] = [text(TAGS.name), text(TAGS.version), text(TAGS.release)];
  // rpm stores signing keys as pseudo-packages named gpg-pubkey.
  if (name === undefined || version === undefined || name === 'gpg-pubkey') return [];
  const plain = release === undefined ? version : `${version}-${release}`;
  const epoch = fields.get(TAGS.epoch);
  const full = epoch === undefined || epoch === 0 ? plain : `${epoch}:${plain}`;
  const [arch, license, module] = [text(TAGS.arch), text(TAGS.license), text(TAGS.module)];
  const [, source, sourceVersion] =
    /^(.+)-([^-]+-[^-]+)\.(?:no)?src\.rpm$/.exec(text(SOURCE_TAG) ?? '') ?? [];
  return [
    {
      type: 'rpm',
      name,
      version: full,
      ...(arch !== undefined && { arch }),
      ...(license !== undefined && { license }),
      ...(module !== undefined && { module }),
      ...(source !== undefined &&
        sourceVersion !== undefined && {
          source: { name: source, version: sourceVersion === plain ? full : sourceVersion },
        }),
    },
  ];
}

/** Parses an rpm header, which consists of an index of tags and offsets followed by the values. */
function fieldsOf(header: Buffer): Map<number, string | number> {
  const count = header.readUInt32BE(0);
  const values = 8 + count * ENTRY_BYTES;
  if (values > header.length) throw new Error('the rpm database contains a corrupt package header');
  const fields = new Map<number, string | number>();
  const wanted = new Set([...Object.values(TAGS), SOURCE_TAG]);
  for (let at = 8; at < values; at += ENTRY_BYTES) {
    const tag = header.readUInt32BE(at);
    if (!wanted.has(tag)) continue;
    const kind = header.readUInt32BE(at + 4);
    const offset = values + header.readUInt32BE(at + 8);
    if (kind === NUMBER) fields.set(tag, header.readUInt32BE(offset));
    else if (TEXTS.includes(kind)) {
      const end = header.indexOf(0, offset);
      if (end < 0) throw new Error('the rpm database contains a corrupt package header');
      fields.set(tag, header.toString('utf8', offset, end));
    }
  }
  return fields;
}
