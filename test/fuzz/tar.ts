// Writes tar archives block by block, because tar libraries reject the invalid headers that the fuzzers need.
import type { Dice } from './dice.ts';

const BLOCK = 512;
/** Offset and length of the numeric header fields: mode, uid, gid, size, mtime, major, minor. */
const NUMERIC_FIELDS = [
  [100, 8],
  [108, 8],
  [116, 8],
  [124, 12],
  [136, 12],
  [329, 8],
  [337, 8],
] as const;
const SIZE_FIELD = 124;
const NUMBERS = [
  '0',
  '1',
  '-1',
  '513',
  '4294967295',
  '9223372036854775807',
  '9223372036854775300',
  '18446744073709551615',
  '1.5',
  '-1.999999999999',
  '',
  'x',
];

export type Entry = Readonly<{
  name: string;
  type?: string;
  link?: string;
  data?: Buffer | string;
  /** Changes the header before its checksum is computed. */
  edit?: (header: Buffer) => void;
}>;

export type ArchiveOptions = Readonly<{
  /** Paths outside the destination that entries and links try to reach. */
  escapes: readonly string[];
  /** Whether to include sparse files, whose apparent size can be exabytes. */
  sparse: boolean;
}>;

export function tar(entries: readonly Entry[]): Buffer {
  return Buffer.concat([...entries.flatMap(blocksOf), Buffer.alloc(2 * BLOCK)]);
}

/** Returns entries of every type. They use few names, so that they often replace each other or pass through links. */
export function randomEntries(dice: Dice, options: ArchiveOptions): Entry[] {
  return Array.from({ length: 1 + dice.below(8) }, () => randomEntry(dice, options)).flat();
}

/** Truncates the data, overwrites bytes, or removes or repeats a range. */
export function damaged(dice: Dice, data: Buffer): Buffer {
  const at = dice.below(data.length);
  const end = at + dice.pick([1, 7, BLOCK, 3 * BLOCK]);
  return dice.pick([
    () => data.subarray(0, at),
    () => Buffer.concat([data.subarray(0, at), dice.bytes(end - at), data.subarray(end)]),
    () => Buffer.concat([data.subarray(0, at), data.subarray(end)]),
    () => Buffer.concat([data.subarray(0, end), data.subarray(at)]),
  ])();
}

function randomEntry(dice: Dice, options: ArchiveOptions): Entry[] {
  const path = () => randomPath(dice, options);
  const type = dice.chance(0.03) ? dice.pick([...'7gVM\0?']) : dice.pick([...'0000555222211346']);
  const entry: Entry = {
    name: path(),
    type,
    link: '12'.includes(type) ? path() : '',
    data: type === '0' ? Buffer.alloc(dice.pick([0, 1, 512, 9_000]), dice.below(2)) : '',
  };
  const variants: (() => Entry[])[] = [
    () => [
      {
        ...entry,
        edit: (header) =>
          editNumber(dice, header, ...dice.pick<readonly [number, number]>(NUMERIC_FIELDS)),
      },
    ],
    () => [{ ...entry, edit: (header) => header.set(dice.bytes(4), SIZE_FIELD + dice.below(380)) }],
    () => [{ name: '@LongLink', type: dice.pick(['L', 'K']), data: path() }, entry],
    () => [pax(dice, { [dice.pick(['path', 'linkpath'])]: path() }), entry],
    () => [pax(dice, { [dice.pick(['size', 'uid', 'gid', 'mtime'])]: dice.pick(NUMBERS) }), entry],
    () => {
      const name = dice.pick([
        'user.a',
        'user.',
        '',
        'security.capability',
        'system.posix_acl_access',
        `user.${'n'.repeat(300)}`,
      ]);
      return [
        pax(dice, { [`SCHILY.xattr.${name}`]: dice.pick(['', 'v', 'v'.repeat(70_000)]) }),
        entry,
      ];
    },
  ];
  if (options.sparse)
    variants.push(
      () => [gnuSparse(dice, entry.name)],
      () => paxSparse(dice, entry.name),
    );
  return dice.chance(0.3) ? dice.pick(variants)() : [entry];
}

function randomPath(dice: Dice, { escapes }: ArchiveOptions): string {
  if (dice.chance(0.15)) return dice.pick(escapes);
  if (dice.chance(0.04)) {
    return dice.pick([
      '',
      '.',
      'a/',
      'a//./b',
      'a/../b',
      '.wh.a',
      'n'.repeat(300),
      'd/'.repeat(60),
      'd/'.repeat(40_000),
    ]);
  }
  return Array.from({ length: 1 + dice.below(2) }, () => dice.pick(['a', 'b', 'c', 'file'])).join(
    '/',
  );
}

function pax(dice: Dice, records: Readonly<Record<string, string>>): Entry {
  const lines = Object.entries(records).map(([key, value]) => {
    const rest = ` ${key}=${value}\n`;
    const length = rest.length + String(rest.length + String(rest.length).length).length;
    return `${dice.chance(0.05) ? dice.pick(NUMBERS) : length}${rest}`;
  });
  return { name: 'PaxHeader', type: 'x', data: lines.join('') };
}

function gnuSparse(dice: Dice, name: string): Entry {
  const edit = (header: Buffer) => {
    header.write('ustar  \0', 257);
    // The offset and length of the first part, and the file's real size.
    for (const [at, value] of [
      [386, 4_096],
      [398, 512],
      [483, 8_192],
    ] as const) {
      header.write(octal(value, 12), at);
      if (dice.chance(0.3)) editNumber(dice, header, at, 12);
    }
    header[482] = dice.chance(0.2) ? 1 : 0;
  };
  return { name, type: 'S', data: Buffer.alloc(2 * BLOCK, '1'), edit };
}

function paxSparse(dice: Dice, name: string): Entry[] {
  const number = (usual: number) => (dice.chance(0.25) ? dice.pick(NUMBERS) : String(usual));
  const map = `${[1, 4_096, 512].map(number).join('\n')}\n`.padEnd(BLOCK, '\0');
  const records = {
    'GNU.sparse.major': '1',
    'GNU.sparse.name': name,
    'GNU.sparse.realsize': number(8_192),
  };
  return [pax(dice, records), { name, data: map + 'x'.repeat(BLOCK) }];
}

/** Writes an extreme value, in octal or in GNU's binary form. */
function editNumber(dice: Dice, header: Buffer, at: number, length: number): void {
  header.fill(dice.pick([0x37, 0xff, 0xff, 0x20, 0]), at, at + length);
  if (dice.chance(0.5)) return;
  header.fill(0, at, at + length - 8);
  header[at + length - 8] = 0x7f;
  header[at] = 0x80;
}

function blocksOf({ name, type = '0', link = '', data = '', edit }: Entry): Buffer[] {
  const content = Buffer.from(data);
  const header = Buffer.alloc(BLOCK);
  header.write(name, 0, 100);
  for (const [at, length] of NUMERIC_FIELDS) header.write(octal(0, length), at);
  header.write(octal(0o755, 8), 100);
  header.write(octal(content.length, 12), SIZE_FIELD);
  header.write(type, 156);
  header.write(link, 157, 100);
  header.write('ustar\u000000', 257);
  edit?.(header);
  header.fill(' ', 148, 156);
  header.write(
    octal(
      header.reduce((sum, byte) => sum + byte),
      7,
    ),
    148,
  );
  return [header, content, Buffer.alloc((BLOCK - (content.length % BLOCK)) % BLOCK)];
}

const octal = (value: number, length: number) => `${value.toString(8).padStart(length - 1, '0')}\0`;
