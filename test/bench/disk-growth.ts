// Deploys a stack again and again to one node with a 2 GiB disk, each time with a new layer and new shipped files.
// Fails if a deployment fails, if the node gets disk pressure, if its use still grows, or if a rollback has lost its data.
// Requires root and up to 15 minutes.
// Arguments: the number of deployments (default 100), and the MiB of each layer (56) and of the shipped files (4).
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { statfsSync } from 'node:fs';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MIB } from '../../shared/docker/units.ts';
import { IMAGE, TestCluster } from '../e2e/support/cluster.ts';
import { createDisk, stateDirectory } from '../e2e/support/disks.ts';

const [DEPLOYMENTS = 100, LAYER_MIB = 56, SHIPPED_MIB = 4] = process.argv.slice(2).map(Number);
const DISK_MIB = 2048;
const RETAINED_RELEASES = 10;
const SAMPLE_MS = 50;
const COMPOSE = `services:
  web:
    build: {context: ./app, network: none}
    command: sleep 9000
    network_mode: none
    stop_signal: SIGKILL
    volumes: ["./site:/site:ro"]
    deploy: {update_config: {monitor: 100ms}}
`;

const cluster = new TestCluster('b-disk', { SHOAL_LOCAL_RESOLVER: '127.0.0.1' });
const project = await mkdtemp(join(tmpdir(), 'shoal-disk-growth-'));
const DEPLOY = ['stack', 'deploy', '--accept-changes', '-c', join(project, 'compose.yaml'), 'shop'];
const shoal = (...args: string[]) => cluster.shoal(cluster.host(1), ...args);

function disk() {
  const { bsize, blocks, bfree, bavail } = statfsSync(stateDirectory(cluster, 'h1'));
  const mib = (count: number) => Math.round((count * bsize) / MIB);
  return { sizeMib: mib(blocks), usedMib: mib(blocks - bfree), freeMib: mib(bavail) };
}

async function deploy(release: number): Promise<void> {
  const layer = `RUN echo ${release} >/release && dd if=/dev/zero of=/data bs=1M count=${LAYER_MIB}`;
  await writeFile(join(project, 'app/Dockerfile'), `FROM ${IMAGE}\n${layer}\n`);
  // The node shares this machine's files, so an existing source would become a host path. The first decision is permanent.
  if (release === 1) {
    await shoal(...DEPLOY);
    return;
  }
  await mkdir(join(project, 'site'), { recursive: true });
  await writeFile(join(project, 'site/release'), `${release}\n`);
  await writeFile(join(project, 'site/assets'), randomBytes(SHIPPED_MIB * MIB));
  assert.match(await shoal(...DEPLOY), /^Uploading \.\/site/m);
}

async function main(): Promise<void> {
  await mkdir(join(project, 'app'));
  await writeFile(join(project, 'compose.yaml'), COMPOSE);
  await createDisk(cluster, 'h1', DISK_MIB);
  await cluster.up(1, 1);
  await cluster.ok(cluster.host(1), 'swarm update --dispatcher-heartbeat 4s');
  let minFreeMib = DISK_MIB;
  const sampler = setInterval(() => {
    minFreeMib = Math.min(minFreeMib, disk().freeMib);
  }, SAMPLE_MS);
  using _ = sampler;

  const usedMib: number[] = [];
  console.log(`before: ${disk().usedMib} of ${disk().sizeMib} MiB used`);
  await deploy(1);
  for (let release = 2; release <= DEPLOYMENTS + 1; release++) {
    await deploy(release);
    usedMib.push(disk().usedMib);
    console.log(`release ${release}: ${usedMib.at(-1)} MiB used`);
  }
  console.log(await shoal('node', 'df'));
  const quarter = Math.floor(DEPLOYMENTS / 4);
  const peak = (n: number) =>
    Math.max(...usedMib.slice((n - 1) * quarter, n < 4 ? n * quarter : undefined));
  console.log(`written: ${DEPLOYMENTS * (2 * LAYER_MIB + SHIPPED_MIB)} MiB`);
  console.log(`highest use in each quarter: ${[1, 2, 3, 4].map(peak).join(', ')} MiB`);
  console.log(`lowest free space: ${minFreeMib} MiB`);

  assert.ok(minFreeMib > disk().sizeMib * 0.05, 'the disk reached the threshold of disk pressure');
  assert.doesNotMatch(await shoal('node', 'ls'), /disk pressure/);
  // Removals follow a deployment by some seconds, so the use varies by the size of a release.
  assert.ok(peak(4) <= peak(2) + 2 * LAYER_MIB + SHIPPED_MIB, 'the use is still growing');

  const oldest = DEPLOYMENTS + 2 - RETAINED_RELEASES;
  await shoal('stack', 'rollback', '--to', `${oldest}`, 'shop');
  assert.equal(
    await shoal('exec', 'shop_web', 'cat', '/release', '/site/release'),
    `${oldest}\n${oldest}\n`,
  );
  console.log(`a rollback to release ${oldest} has its image and its files`);
}

try {
  await main();
} finally {
  await cluster.down();
  await rm(project, { recursive: true, force: true });
}
