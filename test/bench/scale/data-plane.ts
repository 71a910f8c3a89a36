// Measures one host's real data plane with the assignments of a large cluster. Requires root. It runs in its own
// isolated network and mount namespaces, so it leaves nothing behind.
import { execFileSync, spawnSync } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { encode } from 'dns-packet';
import { assignmentFile } from '../../../agent/cluster/task/io/assignment-file.ts';
import { TaskManager, type TaskManagerDeps } from '../../../agent/cluster/task/manager.ts';
import { encodeResponse } from '../../../agent/network/dns/response.ts';
import { HostForwarding } from '../../../agent/network/kernel/io/forwarding.ts';
import { LinuxDataPlane } from '../../../agent/network/overlay/io/linux-data-plane.ts';
import type { Item } from '../../../manager/model/nodes/items.ts';
import type { Clock } from '../../../shared/clock.ts';
import {
  Assignments,
  Endpoint,
  Host,
  ServiceVip,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { Network } from '../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../shared/ids.ts';
import { consoleLog } from '../../../shared/io/console-log.ts';
import { systemRandom as random, systemClock } from '../../../shared/io/system.ts';
import { keyOf } from '../../../shared/topics/keys.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { partialFake } from '../../support/partial-fake.ts';
import {
  bytesText,
  cpuSeconds,
  descendantsOf,
  hostAddress,
  kernelMiB,
  median,
  memoryMiB,
  pssMiB,
  sum,
  threadCpuMs,
  toolsCpuSeconds,
} from './measure.ts';
import { startProfile } from './profiled.ts';

const text = (value: string) => ({ type: 'string', default: value }) as const;
const { values: flags } = parseArgs({
  options: {
    services: text('1000'),
    tasks: text('10000'),
    peers: text('500'),
    networks: text('1'),
    local: text('1'),
    publish: { type: 'boolean', default: false },
    verify: { type: 'boolean', default: false },
    changes: text('31'),
  },
});
const OWN_ADDRESS = '198.18.0.1';

if (process.env.SCALE_INSIDE === undefined) {
  const script = `mount -t tmpfs tmpfs /run && mkdir /run/netns && ip link set lo up &&
    ip addr add ${OWN_ADDRESS}/32 dev lo && exec "$@"`;
  const self = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  const env = { ...process.env, SCALE_INSIDE: '1', MALLOC_ARENA_MAX: '1' };
  const args = ['--net', '--mount', 'sh', '-c', script, 'sh', ...self];
  process.exit(spawnSync('unshare', args, { env, stdio: 'inherit' }).status ?? 1);
}

// ---- the assignments ----

type Change = Readonly<{ key: string; item: { item: Item } }>;
const change = (key: string, item: Item): Change => ({ key, item: { item } });

function makeNetwork(number: number) {
  const ingress = number === 0;
  const network = Network.fromPartial({
    id: newId(random),
    vni: 4096 + number,
    ipam: [{ subnet: `10.${number}.0.0/16`, gateway: `10.${number}.0.1` }],
    spec: { name: ingress ? 'ingress' : `n${number}`, driver: 'overlay', ingress },
  });
  let last = 1;
  const nextAddress = () => `10.${number}.${++last >> 8}.${last & 255}`;
  return { network, nextAddress };
}

const ingress = makeNetwork(0);
const overlays = Array.from({ length: Number(flags.networks) }, (_, i) => makeNetwork(i + 1));
const nodeId = newId(random);
const peerIds: string[] = [];
const services = Array.from({ length: Number(flags.services) }, (_, i) => {
  const overlay = overlays[i % Math.max(1, overlays.length)];
  const networks = [...(overlay ? [overlay] : []), ...(flags.publish ? [ingress] : [])];
  return { id: newId(random), name: `s${i}`, port: 10_000 + i, networks };
});
type Service = (typeof services)[number];

function host(id: string, dataPathAddress: string): Change {
  const value = Host.fromPartial({ nodeId: id, hostname: id, dataPathAddress, overlayMtu: 1450 });
  return change(keyOf.host(id), { $case: 'host', value });
}

function peer(): Change {
  const id = newId(random);
  return host(id, hostAddress(peerIds.push(id)));
}

function vips({ id, name, port, networks }: Service): Change[] {
  return networks.map(({ network, nextAddress }) => {
    const published = { publishedPort: port, targetPort: 80, protocol: 'tcp' };
    const value = ServiceVip.fromPartial({
      networkId: network.id,
      serviceId: id,
      serviceName: name,
      address: nextAddress(),
      ports: network.spec?.ingress ? [{ ...published, publishMode: 'ingress' }] : [],
    });
    return change(keyOf.vip(network.id, id), { $case: 'vip', value });
  });
}

let taskCount = 0;
function endpoints(service: Service): Change[] {
  const taskId = newId(random);
  const on = peerIds[(taskCount++ * 7919) % peerIds.length] ?? '';
  return service.networks.map(({ network, nextAddress }) => {
    const value = Endpoint.fromPartial({
      networkId: network.id,
      taskId,
      serviceId: service.id,
      nodeId: on,
      address: nextAddress(),
      name: `${service.name}.${taskCount}.${taskId}`,
      ready: true,
      hostNames: [taskId.slice(0, 12)],
    });
    return change(keyOf.endpoint(network.id, taskId), { $case: 'endpoint', value });
  });
}

let revision = 0;
function encoded(complete: boolean, changes: Change[]): Uint8Array {
  return Assignments.encode(
    Assignments.fromPartial({ complete, revision: ++revision, changes }),
  ).finish();
}

const whole = encoded(true, [
  host(nodeId, OWN_ADDRESS),
  ...Array.from({ length: Number(flags.peers) }, peer),
  ...[ingress, ...overlays].map(({ network: value }) =>
    change(keyOf.network(value.id), { $case: 'network', value }),
  ),
  ...services.flatMap((service) => [
    ...vips(service),
    ...Array.from({ length: Number(flags.tasks) / services.length }, () =>
      endpoints(service),
    ).flat(),
  ]),
]);

// ---- the host ----

const log = consoleLog('warn', {});
/** Long timers never fire, because the periodic kernel check is measured as a separate step. */
const clock: Clock = {
  ...systemClock,
  after: (delayMs, fn) =>
    delayMs < 30_000 ? systemClock.after(delayMs, fn) : { cancel: () => undefined },
};
const forwarding = new HostForwarding({ enable: true, noDrop: false }, '/run');
const options = {
  nodeId,
  hostAddress: OWN_ADDRESS,
  clock,
  random,
  log,
  forwarding,
  dnsForwarders: [],
};
const plane = new LinuxDataPlane(options);
const file = assignmentFile('/run/assignments.bin');
/** Only the step that measures the write to disk advances this clock. */
const taskClock = new ManualClock();
let written: Promise<unknown> = Promise.resolve();
const noteWrite = <T>(write: Promise<T>) => {
  written = write;
  return write;
};
const tasks = new TaskManager(
  partialFake<TaskManagerDeps>({
    dataPlane: plane,
    host: { nodeId, hostname: 'here', architecture: '', os: '', address: OWN_ADDRESS },
    file: {
      load: file.load,
      save: (all) => noteWrite(file.save(all)),
      append: (changes) => noteWrite(file.append(changes)),
    },
    fetchSecret: undefined,
    contactFile: undefined,
    report: () => undefined,
    clock: taskClock,
    log,
  }),
);

async function writeToDisk(): Promise<void> {
  await taskClock.advance(500);
  await written;
}

/** Passes a message to the task manager, and resolves when the kernel has applied it. */
function take(bytes: Uint8Array): Promise<void> {
  const message = Assignments.decode(bytes);
  tasks.assignments(message);
  return new Promise((resolve) => {
    const stop = plane.onApplied((applied) => {
      if (applied < message.revision) return;
      stop();
      resolve();
    });
  });
}

let longestTurnMs = 0;
let tickedAtMs = threadCpuMs();
setInterval(() => {
  longestTurnMs = Math.max(longestTurnMs, threadCpuMs() - tickedAtMs);
  tickedAtMs = threadCpuMs();
}, 50).unref();

/** Prints medians of `times` runs. The tools' CPU time is a mean, because it has a resolution of 10 ms. */
async function step(title: string, work: (run: number) => unknown, times = 1): Promise<void> {
  const { pid } = process;
  const runs: { wall: number; own: number }[] = [];
  const endProfile = await startProfile(title);
  const toolsBefore = toolsCpuSeconds(pid);
  [longestTurnMs, tickedAtMs] = [0, threadCpuMs()];
  for (let run = 0; run < times; run++) {
    const [startMs, own] = [performance.now(), cpuSeconds(pid)];
    await work(run);
    runs.push({ wall: performance.now() - startMs, own: (cpuSeconds(pid) - own) * 1000 });
    await sleep(20);
  }
  const toolsMs = ((toolsCpuSeconds(pid) - toolsBefore) * 1000) / times;
  const tools = descendantsOf(pid);
  console.log(
    [
      `${title.padEnd(30)} wall ${median(runs.map(({ wall }) => wall)).toFixed(0)} ms`,
      `cpu ${median(runs.map(({ own }) => own)).toFixed(1)} ms, tools ${toolsMs.toFixed(1)} ms`,
      `turn ${longestTurnMs.toFixed(0)} ms`,
      `rss ${memoryMiB(pid).toFixed(0)} MiB, peak ${memoryMiB(pid, 'VmHWM').toFixed(0)}`,
      `${tools.length} tools of ${sum(tools.map(pssMiB)).toFixed(0)} MiB`,
    ].join(' | '),
  );
  await endProfile();
}

function heapMiB(): number {
  globalThis.gc?.();
  return process.memoryUsage().heapUsed / 2 ** 20;
}

function kernelCounts(): string {
  const script = `for n in "" /run/netns/sw-n-*; do
    e=\${n:+nsenter --net=$n}
    echo $($e ip route show table all | wc -l) $($e ip rule | wc -l)
  done`;
  const rows = execFileSync('sh', ['-c', script], { encoding: 'utf8' }).trim().split('\n');
  const total = (column: number) => sum(rows.map((row) => Number(row.split(' ')[column])));
  const tables = services.length * (Math.min(1, overlays.length) + (flags.publish ? 2 : 0));
  const slots = (tables * Number(flags.tasks)) / services.length;
  return `${total(0)} routes, ${total(1)} routing rules, ${slots} slots`;
}

const changes = Number(flags.changes);
const serviceAt = (run: number) => services[run % services.length] as Service;
await step('start, no view', () => plane.adopt([]));
const before = { heap: heapMiB(), kernel: kernelMiB() };
await step(`the view, ${bytesText(whole.length)}`, () => take(whole));
console.log(
  `  heap +${(heapMiB() - before.heap).toFixed(1)} MiB,`,
  `kernel +${(kernelMiB() - before.kernel).toFixed(0)} MiB, ${kernelCounts()}`,
);

await step('write the view to disk', writeToDisk);

const [first] = overlays;
const locals = Array.from({ length: Number(flags.local) }, (_, i) => ({
  taskId: newId(random),
  serviceId: serviceAt(i).id,
  hostname: `here${i}`,
  attachments: first ? [{ networkId: first.network.id, address: `${first.nextAddress()}/16` }] : [],
  hostPorts: [],
}));
await step(`${locals.length} tasks of this host`, () =>
  Promise.all(locals.map((local) => plane.attach(local, AbortSignal.timeout(300_000)))),
);
/** Measures one message at a time. The messages are encoded beforehand, because that is the manager's work. */
function stepOfMessages(title: string, changesOf: (run: number) => Change[], then?: () => unknown) {
  const messages = Array.from({ length: changes }, (_, run) => encoded(false, changesOf(run)));
  return step(title, (run) => take(messages[run] ?? whole).then(then), changes);
}
const task = (run: number) => endpoints(serviceAt(run));
await stepOfMessages('one more task', task);
await stepOfMessages('one more host', () => [peer()]);
await stepOfMessages('an empty message', () => []);
await stepOfMessages('one more task, and its write', task, writeToDisk);
for (const name of first === undefined ? [] : ['s0', 'tasks.s0']) {
  const query = encode({ type: 'query', questions: [{ name, type: 'A' }] });
  const times: number[] = [];
  for (let run = 0; run < 5; run++) {
    await take(encoded(false, task(0)));
    const startMs = performance.now();
    const answer = plane.lookup(locals[0]?.taskId ?? '', { name, type: 'A' });
    if (answer.kind !== 'addresses') throw new Error(`${name} does not resolve`);
    encodeResponse(query, answer, { transport: 'udp', ednsBytes: undefined }, random);
    times.push(performance.now() - startMs);
  }
  console.log(`  the first DNS query for ${name} after a change: ${median(times).toFixed(2)} ms`);
}
await step('all tools exit', () => sleep(5500));
if (flags.verify) {
  plane.onFault((reason) => reason === '' || console.log(`  fault: ${reason}`));
  const check = async () => {
    plane.rulesChanged('lost');
    // An empty message waits for one round, which checks four networks.
    for (let checked = 0; checked <= overlays.length; checked += 4) await take(encoded(false, []));
  };
  await step('kernel check after changes', check);
  await step('kernel check, no change', check, 3);
}
await plane.close();
process.exit(0);
