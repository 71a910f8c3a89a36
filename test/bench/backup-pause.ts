// Measures how long a backup pauses a volume's container with a temporary copy, and without one as in release 0.2.0.
// The container is simulated. The archive is compressed and encrypted but not sent, which favors the backup without a copy.
// Requires root, 3 GiB of free space and about three minutes.
// Arguments: the number of backups of each kind (default 3), and the size of each of the eight tables in MiB (default 128).
import { randomBytes, randomInt } from 'node:crypto';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import type { ContainerState } from '../../agent/containers/runtime/types.ts';
import { BackupReceiver } from '../../agent/containers/volume/backup-receiver.ts';
import { SETTLE_MS } from '../../agent/containers/volume/io/volume-copies.ts';
import { syncFileSystem } from '../../agent/host/disk/io/tree-sync.ts';
import { FileTool } from '../../agent/host/file-tool/io/file-tool.ts';
import { compressedArchive } from '../../shared/backups/io/archive-compression.ts';
import { sealBackup } from '../../shared/backups/io/sealed-backup.ts';
import { systemClock } from '../../shared/io/system.ts';
import { containerConfig } from '../support/container-config.ts';
import { partialFake } from '../support/partial-fake.ts';
import { volumeBackupDeps } from '../support/volume-backup-deps.ts';

const BACKUPS = Number(process.argv[2] ?? 3);
const TABLE_BYTES = Number(process.argv[3] ?? 128) << 20;
/** The small files have as much data as a quarter of a table. */
const SMALL_FILES = TABLE_BYTES / 65_536;
const PAGE_BYTES = 8_192;
const HOUR_MS = 3_600_000;

const root = fs.mkdtempSync(join(tmpdir(), 'shoal-bench-'));
const path = join(root, 'data');
const state = { status: 'running' as ContainerState['status'], startedAtMs: 1 };
const pause = { startMs: 0, endMs: 0 };
const space = { freeBytes: 0, keptBytes: 0, keptInodes: 0 };
const config = containerConfig('');
const { volumeBackups } = volumeBackupDeps({
  directory: join(root, 'volumes'),
  volumes: partialFake({}),
  tool: new FileTool(resolve(import.meta.dirname, '../../node_modules/.cache/shoal/shoal-files')),
  space,
  runtime: {
    list: async () => [{ config, state: partialFake<ContainerState>({ ...state }) }],
    async pause() {
      state.status = 'paused';
      pause.startMs = performance.now();
    },
    async unpause() {
      state.status = 'running';
      pause.endMs = performance.now();
    },
  },
});

/** Rewrites a random page of one table, and appends to a log. */
function write(): void {
  if (state.status !== 'running') return;
  const table = fs.openSync(join(path, 'table0'), 'r+');
  const offset = randomInt(TABLE_BYTES / PAGE_BYTES) * PAGE_BYTES;
  fs.writeSync(table, randomBytes(PAGE_BYTES), 0, PAGE_BYTES, offset);
  fs.closeSync(table);
  fs.appendFileSync(join(path, 'log'), 'commit\n');
}

async function backUp(hasSpace: boolean) {
  space.freeBytes = hasSpace ? 2 ** 50 : 0;
  const startMs = performance.now();
  const tar = volumeBackups.read([{ path, isUser: () => true }], {
    maxPauseMs: HOUR_MS,
    receiver: new BackupReceiver(systemClock, { pausedMs: HOUR_MS, copiedMs: HOUR_MS }),
    warn: (warning) => hasSpace && console.error(warning),
    signal: new AbortController().signal,
  });
  const header = { clusterId: '', createdAt: '', index: 0, objects: 0 };
  for await (const _part of sealBackup('passphrase', compressedArchive(tar, 'zstd'), header));
  return {
    copy: hasSpace,
    'pause (ms)': Math.round(pause.endMs - pause.startMs),
    'backup (ms)': Math.round(performance.now() - startMs),
  };
}

fs.mkdirSync(path);
for (let n = 0; n < 8; n++) fs.writeFileSync(join(path, `table${n}`), randomBytes(TABLE_BYTES));
for (let n = 0; n < SMALL_FILES; n++)
  fs.writeFileSync(join(path, `small${n}`), randomBytes(16_384));
const writer = setInterval(write, 200);
try {
  // A pass relies only on timestamps that have settled, as those of most files in a real volume have.
  await Promise.all([syncFileSystem(path), setTimeout(SETTLE_MS + 1_000)]);
  const rows = [];
  for (let round = 0; round < BACKUPS; round++) rows.push(await backUp(false), await backUp(true));
  console.table(rows);
} finally {
  clearInterval(writer);
  fs.rmSync(root, { recursive: true });
}
