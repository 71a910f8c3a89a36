// Measures how much a backup adds to a restic repository after 1% of a volume has changed, and fails if the second backup
// adds more than 5% of the first. Half of the volume is uploads of 1 MB, and half is one table. All data is random, so
// compression saves nothing. The archive goes from the file tool to the leader's store without a network.
// Requires root, `test/support/restic.sh`, 6 GB of free space and a few minutes.
// Arguments: the size of the volume in MB (default 2000), and the Debian release of restic (default bookworm).
import { randomBytes, randomInt } from 'node:crypto';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Readable } from 'node:stream';
import { createGzip } from 'node:zlib';
import { FileTool } from '../../agent/host/file-tool/io/file-tool.ts';
import { ResticStore } from '../../manager/operations/backups/io/restic-store.ts';
import { ResticRepository } from '../../shared/backups/io/restic-repository.ts';
import { backupName } from '../../shared/backups/names.ts';
import { RESTIC_PASSPHRASE, resticDirectory } from '../support/restic.ts';

const MB = 1_000_000;
const PAGE_BYTES = 8_192;
const MAX_ADDED_RATIO = 0.05;
/** The number of uploads, and the size of the table in MB. */
const HALF = Number(process.argv[2] ?? 2_000) / 2;
const RELEASE = process.argv[3] === 'trixie' ? 'trixie' : 'bookworm';

const root = fs.mkdtempSync(join(tmpdir(), 'shoal-bench-'));
const [volume, repository] = [join(root, 'volume'), join(root, 'repository')];
const tool = new FileTool(
  resolve(import.meta.dirname, '../../node_modules/.cache/shoal/shoal-files'),
);
const never = new AbortController().signal;

function writeUpload(index: number): void {
  fs.writeFileSync(join(volume, `upload${index}`), randomBytes(MB));
}

function writeTable(offset: number, bytes: number): void {
  const table = fs.openSync(join(volume, 'table'), fs.constants.O_RDWR | fs.constants.O_CREAT);
  fs.writeSync(table, randomBytes(bytes), 0, bytes, offset);
  fs.closeSync(table);
}

/** Returns `count` different random integers below `limit`. */
function sample(count: number, limit: number): Set<number> {
  const chosen = new Set<number>();
  while (chosen.size < count) chosen.add(randomInt(Math.floor(limit)));
  return chosen;
}

function repositoryBytes(): number {
  return fs
    .readdirSync(repository, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .reduce((sum, { parentPath, name }) => sum + fs.statSync(join(parentPath, name)).size, 0);
}

/** Returns the number of bytes that the backup has added. */
async function backUp(): Promise<number> {
  const access = {
    env: { RESTIC_REPOSITORY: repository, RESTIC_PASSWORD: RESTIC_PASSPHRASE },
    options: () => [],
    secrets: [],
  };
  const env = { PATH: resticDirectory(RELEASE), RESTIC_CACHE_DIR: join(root, 'cache') };
  const store = new ResticStore(new ResticRepository(access, env), {
    backend: 'local',
    repository,
  });
  async function* messages(): AsyncGenerator<Uint8Array> {
    yield Buffer.from('{}');
    // The store decompresses the archive, so the level does not affect the result.
    const gzip = createGzip({ level: 0, chunkSize: 256 << 10 });
    yield* Readable.from(tool.start(['backup', volume], never).output).compose(gzip);
  }
  const header = {
    clusterId: 'c',
    createdAt: new Date().toISOString(),
    index: 0,
    objects: 0,
    volume: { name: 'data', consistency: 'live' },
  };
  const before = repositoryBytes();
  await store.putStream(
    backupName('volume-c-data', Date.now()),
    store.encodeVolume(header, messages()),
    never,
  );
  return repositoryBytes() - before;
}

try {
  for (const directory of [volume, repository]) fs.mkdirSync(directory);
  for (let index = 0; index < HALF; index++) {
    writeUpload(index);
    writeTable(index * MB, MB);
  }
  const first = await backUp();
  for (const index of sample(HALF / 100, HALF)) writeUpload(index);
  for (const index of sample(HALF / 100, HALF)) writeTable(index * MB, MB);
  const second = await backUp();
  const pages = (HALF * MB) / PAGE_BYTES;
  for (const page of sample(pages / 50, pages)) writeTable(page * PAGE_BYTES, PAGE_BYTES);
  const third = await backUp();
  const rowOf = (change: string, bytes: number) => ({
    change,
    'added (MB)': Math.round(bytes / 1e5) / 10,
    'of the first (%)': Math.round((bytes / first) * 1e3) / 10,
  });
  console.table([
    rowOf('first backup', first),
    rowOf('1% in random uploads and table ranges of 1 MB', second),
    rowOf('1% in random table pages of 8 KiB', third),
  ]);
  if (second > first * MAX_ADDED_RATIO) process.exitCode = 1;
} finally {
  fs.rmSync(root, { recursive: true });
}
