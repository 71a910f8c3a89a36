/**
 * Usage: npm run bench:soak -- [--restarts 20000] [--deployments 500] [--output DIRECTORY] [--heap-snapshots]
 * Restarts tasks and deploys stacks on a local cluster of two managers, and fails if memory, descriptors, kernel objects
 * or disk use keep growing. Requires root.
 */
import { appendFile, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { MIB } from '../../../shared/docker/units.ts';
import { messageOf } from '../../../shared/errors.ts';
import { TestCluster } from '../../e2e/support/cluster.ts';
import { createDisk } from '../../e2e/support/disks.ts';
import { Deployments } from './deployments.ts';
import { evaluate, formatTable, type Gauges, isFailure } from './report.ts';
import { Restarts } from './restarts.ts';
import { Sampler } from './sample.ts';

const USAGE =
  'usage: npm run bench:soak -- [--restarts 20000] [--deployments 500] [--output DIRECTORY] [--heap-snapshots]';
const HOSTS = ['h1', 'h2'];
const SAMPLES = 12;
const SETTLE_MS = 3_000;
const PROGRESS_MS = 30_000;
/** A fifth of the default, so that the length of the Raft log hides less in the heap of its thread. */
const SNAPSHOT_INTERVAL_ENTRIES = 2_000;
/** The kept logs have a share of the disk, so they reach their limit early on a small one. */
const DISK_MIB = 1024;
const CLOSED_PROXY = 'http://127.0.0.1:1';
/** The histories that take longer than the warm-up to fill, with their limits for all hosts together. */
const LIMITS: Gauges = {
  'disk bytes: manager/audit': HOSTS.length * 28 * MIB,
  // The size is checked every ten minutes, so the file can exceed its limit of 8 MiB.
  'disk bytes: containerd.log': HOSTS.length * 10 * MIB,
  'disk bytes: containerd.log.1': HOSTS.length * 9 * MIB,
  // The shim's wrapper has 256 slots, each with a file and a lock.
  'tmpfs inodes: /run/shoal/containerd/shims': HOSTS.length * (1 + 2 * 256),
  'tmpfs bytes: /run/shoal/containerd/shims': HOSTS.length * MIB,
};

type Options = ReturnType<typeof readArguments>;

function readArguments() {
  const { values } = parseArgs({
    options: {
      restarts: { type: 'string', default: '20000' },
      deployments: { type: 'string', default: '500' },
      output: { type: 'string', default: 'node_modules/.cache/shoal/soak' },
      'heap-snapshots': { type: 'boolean', default: false },
    },
  });
  if (![values.restarts, values.deployments].every((count) => /^\d+$/.test(count)))
    throw new Error(USAGE);
  return {
    restarts: Number(values.restarts),
    deployments: Number(values.deployments),
    output: resolve(values.output),
    writesHeapSnapshots: values['heap-snapshots'],
  };
}

/** Runs the load in equal periods, and returns the sample that follows each. */
async function soak(
  cluster: TestCluster,
  directory: string,
  options: Options,
  signal: AbortSignal,
): Promise<Gauges[]> {
  const restarts = new Restarts(cluster, join(directory, 'control'), signal);
  const deployments = new Deployments(cluster, directory, signal);
  const sampler = new Sampler(cluster, directory);
  const file = join(options.output, 'samples.jsonl');
  await mkdir(options.output, { recursive: true });
  await writeFile(file, '');
  console.error(`writing the samples to ${file}`);

  for (const host of HOSTS) await createDisk(cluster, host, DISK_MIB);
  await cluster.up(HOSTS.length, HOSTS.length);
  await cluster.ok(
    cluster.host(1),
    `swarm update --snapshot-interval ${SNAPSHOT_INTERVAL_ENTRIES}`,
  );
  await restarts.create();

  const samples: Gauges[] = [];
  const progress = () =>
    `${restarts.count} restarts, ${deployments.count} deployments, ${samples.length} of ${SAMPLES} samples`;
  using _ = setInterval(() => console.error(progress()), PROGRESS_MS);
  for (let period = 1; period <= SAMPLES; period++) {
    const share = (total: number) => Math.round((total * period) / SAMPLES);
    await Promise.all([
      restarts.runUntil(share(options.restarts)),
      deployments.runUntil(share(options.deployments)),
    ]);
    await sleep(SETTLE_MS, undefined, { signal });
    const gauges = await sampler.sample(
      options.writesHeapSnapshots ? join(options.output, `${period}-`) : undefined,
    );
    samples.push(gauges);
    await appendFile(
      file,
      `${JSON.stringify({ restarts: restarts.count, deployments: deployments.count, gauges })}\n`,
    );
  }
  const { route, port } = restarts.responses;
  console.log(
    `${progress()}, ${route} responses through the route and ${port} through the published port`,
  );
  return samples;
}

async function main(): Promise<void> {
  const options = readArguments();
  const stop = new AbortController();
  for (const name of ['SIGINT', 'SIGTERM']) process.on(name, () => stop.abort());
  const directory = await mkdtemp(join(tmpdir(), 'shoal-soak-'));
  const cluster = new TestCluster('b-soak', {
    SHOAL_LOCAL_RESOLVER: '127.0.0.1',
    HTTP_PROXY: CLOSED_PROXY,
    HTTPS_PROXY: CLOSED_PROXY,
    NODE_OPTIONS: `--import=${new URL('probe.mjs', import.meta.url)}`,
    SOAK_PROBES: directory,
  });
  try {
    const rows = evaluate(await soak(cluster, directory, options, stop.signal), LIMITS);
    console.log(formatTable(rows, LIMITS));
    const failures = rows.filter(isFailure).map(({ name, verdict }) => `${name} ${verdict}`);
    if (failures.length > 0) throw new Error(failures.join('\n'));
  } catch (error) {
    throw stop.signal.aborted ? new Error('cancelled') : error;
  } finally {
    stop.abort();
    await cluster.down().finally(() => rm(directory, { recursive: true, force: true }));
  }
}

await main().catch((error) => {
  console.error(messageOf(error));
  process.exitCode = 1;
});
