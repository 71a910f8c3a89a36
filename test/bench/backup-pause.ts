// Measures how long a scheduled backup pauses a container, beside release 0.2.0, which pauses it for the whole transfer.
// Requires root, 4 GiB of free space, `test/support/released-version.sh 2ad154a9` and about five minutes.
// Arguments: the number of backups (default 3), and the size of each of the eight tables in MiB (default 128).
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { IMAGE, TestCluster } from '../e2e/support/cluster.ts';

const BACKUPS = Number(process.argv[2] ?? 3);
const TABLE_MIB = Number(process.argv[3] ?? 128);
/** A pass relies only on timestamps that are older than 30 s, as those of most files in a real volume are. */
const SETTLE_MS = 31_000;
const VERSIONS = {
  '0.2.0': ['--root', resolve(import.meta.dirname, '../../.cache/versions/2ad154a9')],
  'this checkout': [],
};

const FILL = `for n in $(seq 8); do head -c ${TABLE_MIB << 20} /dev/urandom >table$n; done
mkdir small
for n in $(seq 2048); do printf %16384s $RANDOM >small/$n; done
sync -f .`;

/** Rewrites a page of one table and appends to a log, about five times a second. */
const WRITE = `while :; do
  dd if=/dev/urandom of=table1 bs=8192 count=1 seek=$((RANDOM % ${TABLE_MIB * 128})) conv=notrunc 2>/dev/null
  date >>log
  sleep 0.2
done`;

async function measure(cluster: TestCluster, version: string, target: string) {
  const host = cluster.host(1);
  const container = `--pull never -v data:/data -w /data ${IMAGE} sh -ec`;
  await cluster.ok(host, `run --rm ${container}`, FILL);
  await cluster.ok(host, `run -d --name db ${container}`, WRITE);
  await writeFile(join(target, 'key'), 'passphrase');
  await cluster.ok(host, 'secret create key', join(target, 'key'));
  const flags = ['--to', target, '--passphrase-secret', 'key', '--keep', '1', '--volume', 'data'];
  await cluster.shoal(host, 'backup', 'schedule', '0 0 1 1 *', ...flags);
  await setTimeout(SETTLE_MS);
  const rows = [];
  for (let round = 0; round < BACKUPS; round++) {
    const startMs = Date.now();
    await cluster.shoal(host, 'backup', 'now');
    const endMs = Date.now();
    const times = await cluster.ok(
      host,
      `events --since ${startMs / 1000} --until ${endMs / 1000} -f event=pause -f event=unpause --format {{.TimeNano}}`,
    );
    const [pausedNs = Number.NaN, resumedNs = Number.NaN] = times.split('\n').map(Number);
    const pauseMs = Math.round((resumedNs - pausedNs) / 1e6);
    rows.push({ version, 'pause (ms)': pauseMs, 'backup (ms)': endMs - startMs });
  }
  return rows;
}

const rows = [];
for (const [version, flags] of Object.entries(VERSIONS)) {
  const cluster = new TestCluster('b-pause');
  const target = await mkdtemp(join(tmpdir(), 'shoal-bench-'));
  try {
    await cluster.up(1, 1, ...flags);
    rows.push(...(await measure(cluster, version, target)));
  } finally {
    await cluster.down();
    await rm(target, { recursive: true });
  }
}
console.table(rows);
