/**
 * `main.ts [--backing lvm|files] [--cuts N] [--minutes N] [--heartbeat DURATION] [--unencrypted] [--keep] [--reuse] [STEP...]`
 * Runs PostgreSQL on a replicated volume through failures. See ../README.md. Prints one line per step, and stops at the
 * first failure.
 */
import assert from 'node:assert/strict';
import { parseArgs } from 'node:util';
import { messageOf } from '../../../shared/errors.ts';
import { check } from './check.ts';
import { Cluster, GUESTS, guests, POSTGRES_IMAGE, SERVICE, VOLUME } from './cluster.ts';
import { memoryPressure, stallControl } from './memory-pressure.ts';
import { LIST_DEVICES, LIST_STORES, type Scenario, STEPS } from './steps.ts';
import { waitFor } from './wait-for.ts';
import { WriteLoad } from './write-load.ts';

const PORT = 5432;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    backing: { type: 'string', default: 'lvm' },
    cuts: { type: 'string', default: '10' },
    minutes: { type: 'string', default: '60' },
    heartbeat: { type: 'string', default: '3s' },
    unencrypted: { type: 'boolean', default: false },
    keep: { type: 'boolean', default: false },
    reuse: { type: 'boolean', default: false },
  },
});
const { backing } = values;
if (backing !== 'lvm' && backing !== 'files') throw new RangeError('--backing takes lvm or files');
if (!/^[1-9]\d{0,2}$/.test(values.cuts)) throw new RangeError('--cuts takes 1 to 999');
if (!/^([3-9]|[1-9]\d{1,3})$/.test(values.minutes))
  throw new RangeError('--minutes takes 3 to 9999');
/** These steps run only if they are named. */
const PRESSURE_STEPS = {
  'memory-pressure': (scenario: Scenario) => memoryPressure(scenario, Number(values.minutes)),
  'stall-control': stallControl,
};
const hasPressure = positionals.some((name) => name in PRESSURE_STEPS);
const size = hasPressure ? '1G' : '256M';
const CREATE_VOLUME = ['volume', 'create', '-d', 'replicated', '--opt', `size=${size}`, VOLUME];
const LVM_STEPS = ['disk', 'control'];
const available = Object.entries({ ...STEPS, ...PRESSURE_STEPS }).filter(([name]) =>
  backing === 'lvm' ? !(name in PRESSURE_STEPS) : !LVM_STEPS.includes(name),
);
const names = available.map(([name]) => name);
const defaults = names.filter((name) => name in STEPS);
const steps = (positionals.length > 0 ? positionals : defaults).flatMap((name) => {
  const [, step] = available.find(([known]) => known === name) ?? [];
  if (step === undefined) throw new RangeError(`the steps are: ${names.join(', ')}`);
  return Array.from({ length: name === 'power-cut' ? Number(values.cuts) : 1 }, () => ({
    name,
    step,
  }));
});

async function deploy(cluster: Cluster): Promise<void> {
  // Without KVM, a busy guest delays its heartbeats by more than the default period allows.
  await cluster.docker('swarm', 'update', '--dispatcher-heartbeat', values.heartbeat);
  // An emulated guest spends much of its time on encryption, which leaves fewer writes for the disk.
  if (values.unencrypted) for (const guest of GUESTS) await guests('exec', guest, 'rm /usr/bin/wg');
  await check('a host without the module is refused', async () => {
    const index = '/lib/modules/$(uname -r)/modules.dep';
    await guests('exec', 'g2', `rmmod drbd && sed -i.original /drbd/d ${index}`);
    await guests('join', ...GUESTS);
    const message = await waitFor('the refusal', async () => {
      const result = await cluster.docker(...CREATE_VOLUME).then(() => 'created', messageOf);
      // A node reports its storage shortly after it has joined.
      return (result === 'created' || /only one.*g2: the kernel/.test(result)) && result;
    });
    assert.match(message, /g2: the kernel has no drbd module: install the package linux-image/);
    await guests('exec', 'g2', `mv ${index}.original ${index} && sync`);
    // Joining again is faster than waiting for the node's next check.
    await guests('api', 'g2', '/swarm/leave', '-X', 'POST');
    return message.slice(message.indexOf('g2: ')).split(';')[0] ?? '';
  });
  await check('create', async () => {
    await cluster.rejoin('g2');
    await waitFor('the volume', () => cluster.docker(...CREATE_VOLUME));
    const mount = `src=${VOLUME},dst=/var/lib/postgresql/data`;
    const flags = ['--name', SERVICE, '--mount', mount, '--publish', `${PORT}:${PORT}`];
    await cluster.docker('service', 'create', '-d', '--no-resolve-image', ...flags, POSTGRES_IMAGE);
    return `backed by ${backing}`;
  });
  await check('the secondary pulls the image in advance', async () => {
    for (const guest of GUESTS) {
      await waitFor(`the image on ${guest}`, async () => {
        return (await guests('api', guest, '/images/json')).includes('shoal-postgres');
      });
    }
    return 'both guests have it';
  });
}

async function runSteps(cluster: Cluster, load: WriteLoad): Promise<void> {
  await check('PostgreSQL commits', async () => {
    await load.resumed();
    return `on ${await cluster.healthy()}`;
  });
  for (const { name, step } of steps) {
    await check(name, async () => {
      const result = await step({ cluster, load, primary: await cluster.healthy() });
      await load.throttledDuring(cluster.healthy());
      await load.resumed();
      assert.deepEqual(await load.missing(), [], 'acknowledged commits are missing');
      return `${result}; ${load.commits.length} commits verified`;
    });
  }
}

async function remove(cluster: Cluster): Promise<string> {
  await cluster.docker('service', 'rm', SERVICE);
  // The volume is in use until its task has stopped.
  await waitFor('the removal', () => cluster.docker('volume', 'rm', VOLUME));
  for (const guest of GUESTS) {
    await waitFor(`${guest} to delete its copy`, async () => {
      assert.equal(await guests('exec', guest, `${LIST_DEVICES}; ${LIST_STORES}`), '');
      return true;
    });
  }
  return 'no device or backing store is left';
}

const tearDown = async () => values.keep || (await guests('down'));
for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, () => tearDown().finally(() => process.exit(130)));
}

let cluster: Cluster | undefined;
let load: WriteLoad | undefined;
try {
  cluster = values.reuse ? await Cluster.open() : await Cluster.create(backing);
  if (!values.reuse) await deploy(cluster);
  // Under memory pressure, reconnecting after each slow commit would pile up PostgreSQL processes.
  load = new WriteLoad(cluster.address, PORT, hasPressure ? 120_000 : undefined);
  await runSteps(cluster, load);
  if (!values.keep) await check('remove', remove.bind(null, cluster));
} catch (error) {
  console.error((await cluster?.diagnostics()) ?? error);
  process.exitCode = 1;
} finally {
  await load?.stop();
  await tearDown();
}
