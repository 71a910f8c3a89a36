// The DNS server on the loopback interface of containers, with real resolvers as clients and dnsmasq as the upstream server.

import { writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import type { HostAttachment } from '../../../../agent/network/bridge/types.ts';
import { withoutPrefix } from '../../../../shared/model/network/cidr.ts';
import { until } from '../../../support/until.ts';
import { containerIdOf, sh, type TestHost, UNDERLAY, Underlay } from '../support/underlay.ts';

/** `once` is UDP without a second attempt. */
type Transport = 'udp' | 'tcp' | 'once';

const underlay = new Underlay();
const file = (name: string) => join(tmpdir(), underlay.prefix, name);
const inside = (netns: string, ...command: string[]) => sh('nsenter', `--net=${netns}`, ...command);
const TASK_ADDRESSES = Array.from({ length: 40 }, (_, i) => `10.0.1.${100 + i}`);
const VIEW = {
  revision: 1,
  networks: [{ id: 'front', name: 'front', vni: 4097, subnet: '10.0.1.0/24' }],
  hosts: [{ id: 'node1', address: `${UNDERLAY}.1` }],
  services: [25, 40].map((count) => ({
    id: `s${count}`,
    name: `monitoring_node-exporter-${count}`,
    network: 'front',
    vip: `10.0.1.${count}`,
    tasks: TASK_ADDRESSES.slice(0, count).map((address, i) => ({
      id: `t${count}-${i}`,
      node: 'node1',
      address,
    })),
  })),
};
const TASK = {
  taskId: 'client',
  serviceId: 'svc',
  hostname: 'client',
  hostPorts: [],
  attachments: [{ networkId: 'front', address: '10.0.1.9/24' }],
};
const attachments: HostAttachment[] = [];
let host: TestHost;
let task = '';

async function run(name: string, network: string, nameservers?: string[]) {
  const attachment = {
    containerId: containerIdOf(name),
    name,
    hostname: name,
    endpoints: [{ network }],
    ports: [],
    nameservers,
  };
  attachments.push(attachment);
  const { netns, networking } = await host.attachHere(attachment);
  return { netns, address: withoutPrefix(networking.endpoints[0]?.address ?? '') };
}

/** Starts a server that resolves `example.test` to `answer`. The test hosts forward to port 5353. */
async function startUpstream(netns: string, answer: string, port = 5353): Promise<void> {
  const child = underlay.start(
    netns,
    ...(['sh', '-c', 'exec dnsmasq "$@" 2>&1', 'dnsmasq'] as const),
    ...['--no-daemon', '--conf-file=/dev/null', '--no-resolv', '--no-hosts', '--local=/#/'],
    ...[`--port=${port}`, `--host-record=example.test,${answer},60`],
  );
  if (child.stdout === null) throw new Error('dnsmasq has no output');
  for await (const line of createInterface({ input: child.stdout })) {
    if (line.includes('started')) return void child.stdout.resume();
  }
  throw new Error('dnsmasq has exited');
}

/** Runs a shell script in a container's namespace, with one of the resolv.conf files of this test. */
function withResolvConf(netns: string, transport: Transport, script: string): Promise<string> {
  const mount = `mount --bind ${file(`${transport}.conf`)} /etc/resolv.conf`;
  return inside(netns, 'unshare', '--mount', 'sh', '-c', `${mount} && ${script}`);
}

/** Returns the sorted addresses of a name, or none if the lookup fails. */
async function lookup(netns: string, name: string, transport: Transport = 'udp', libc = 'glibc') {
  const output = await withResolvConf(netns, transport, `${file(libc)} ${name} || true`);
  return output.split('\n').filter(Boolean).sort();
}

/** The registry is a Go program. It resolves its listen address, and names the result when it cannot bind to it. */
async function lookupWithGo(netns: string, name: string): Promise<string | undefined> {
  const environment = `GODEBUG=netdns=go REGISTRY_HTTP_ADDR=${name}:5000`;
  const script = `${environment} docker-registry serve ${file('registry.yml')} 2>&1 || true`;
  return /listen tcp ([\d.]+):5000/.exec(await withResolvConf(netns, 'udp', script))?.[1];
}

async function restartDaemon(): Promise<void> {
  await host.start();
  await host.call('networks.adopt', attachments);
  await Promise.all([host.call('setView', VIEW), host.call('adopt', [TASK])]);
}

test.before(async () => {
  await underlay.up(1);
  host = underlay.host(1);
  const source = fileURLToPath(new URL('../support/getaddrinfo.c', import.meta.url));
  await Promise.all([
    sh('cc', '-o', file('glibc'), source),
    sh('musl-gcc', '-static', '-o', file('musl'), source),
    writeFile(file('udp.conf'), 'nameserver 127.0.0.11\noptions ndots:0 timeout:20\n'),
    writeFile(file('tcp.conf'), 'nameserver 127.0.0.11\noptions ndots:0 use-vc\n'),
    writeFile(file('once.conf'), 'nameserver 127.0.0.11\noptions ndots:0 timeout:30 attempts:1\n'),
    writeFile(file('registry.yml'), 'version: 0.1\nstorage: {inmemory: {}}\n'),
    startUpstream(underlay.client, '192.0.2.1'),
  ]);
  await host.call('networks.adopt', []);
  await host.call('adopt', []);
  await host.call('setView', VIEW);
  task = (await host.attach(TASK)).netns;
  for (const name of ['open', 'internal']) {
    const spec = { name, driver: 'bridge', labels: {}, options: {}, ipv6: false, pools: [] };
    await host.call('networks.create', { ...spec, internal: name === 'internal' });
  }
});
test.after.always(() => underlay.down());

test.serial('glibc, musl and Go resolve services, tasks and external names', async (t) => {
  for (const libc of ['glibc', 'musl']) {
    const resolve = (name: string) => lookup(task, name, 'udp', libc);
    t.deepEqual(await resolve('monitoring_node-exporter-25'), ['10.0.1.25']);
    // Before version 1.2.4, musl does not retry over TCP, so the response must fit into 512 bytes.
    t.deepEqual(await resolve('tasks.monitoring_node-exporter-25'), TASK_ADDRESSES.slice(0, 25));
    t.deepEqual(await resolve('example.test'), ['192.0.2.1']);
    t.deepEqual(await resolve('missing.test'), []);
  }
  t.deepEqual(await lookup(task, 'tasks.monitoring_node-exporter-40'), TASK_ADDRESSES);
  t.is(await lookupWithGo(task, 'example.test'), '192.0.2.1');
  const first = await lookupWithGo(task, 'tasks.monitoring_node-exporter-40');
  t.true(TASK_ADDRESSES.includes(first ?? ''));
});

test.serial(
  'names resolve behind a firewall that replaces the ruleset and allows only port 53 on lo',
  async (t) => {
    const { netns, address } = await run('walled', 'open');
    const rules = `flush ruleset
    table inet wall {
      chain out { type filter hook output priority 0; policy drop; ct state established accept; oifname lo th dport 53 accept; }
      chain in { type filter hook input priority 0; policy drop; ct state established accept; iifname lo th dport 53 accept; }
    }`;
    for (let round = 0; round < 2; round++) {
      await inside(netns, 'nft', rules);
      await until('the DNS rules', async () =>
        (await inside(netns, 'nft', 'list', 'tables')).includes('shoal_dns'),
      );
      t.deepEqual(await lookup(netns, 'walled'), [address]);
      t.deepEqual(await lookup(netns, 'example.test', 'tcp'), ['192.0.2.1']);
    }
  },
);

test.serial('a container can serve port 53 itself', async (t) => {
  const { netns, address } = await run('server', 'open');
  await startUpstream(netns, '192.0.2.53', 53);
  for (const transport of ['udp', 'tcp'] as const) {
    t.deepEqual(await lookup(netns, 'server', transport), [address]);
  }
  const query = (server: string) => `const resolver = new dns.promises.Resolver();
    resolver.setLocalAddress('${address}');
    resolver.setServers(['${server}']);
    resolver.resolve4('example.test').then(([found]) => console.log(found));`;
  t.is(await inside(netns, process.execPath, '-e', query('127.0.0.1')), '192.0.2.53\n');
  t.is(await inside(netns, process.execPath, '-e', query('127.0.0.11')), '192.0.2.1\n');
});

test.serial('the servers of --dns are queried from the namespace of each container', async (t) => {
  const first = await run('first', 'internal', ['127.0.0.1']);
  const second = await run('second', 'internal', ['203.0.113.9', '::1']);
  const neighbor = await run('neighbor', 'internal', [first.address]);
  const isolated = await run('isolated', 'internal', [`${UNDERLAY}.100`]);
  await startUpstream(first.netns, '192.0.2.11');
  await startUpstream(second.netns, '192.0.2.12');
  for (const transport of ['udp', 'tcp'] as const) {
    t.deepEqual(await lookup(first.netns, 'example.test', transport), ['192.0.2.11']);
    t.deepEqual(await lookup(second.netns, 'example.test', transport), ['192.0.2.12']);
    t.deepEqual(await lookup(neighbor.netns, 'example.test', transport), ['192.0.2.11']);
    t.deepEqual(await lookup(isolated.netns, 'example.test', transport), []);
  }
});

test.serial('running containers keep resolving names after a restart', async (t) => {
  const flushed = await run('flushed', 'open');
  const busy = await run('busy', 'open');
  await host.crash();
  await inside(flushed.netns, 'nft', 'flush', 'ruleset');
  // The server's usual port is taken when the daemon comes back.
  await startUpstream(busy.netns, '192.0.2.98', 1013);
  for (let restarts = 0; restarts < 2; restarts++) {
    await host.crash();
    await restartDaemon();
    for (const transport of ['udp', 'tcp'] as const) {
      t.deepEqual(await lookup(flushed.netns, 'busy', transport), [busy.address]);
      t.deepEqual(await lookup(flushed.netns, 'example.test', transport), ['192.0.2.1']);
      t.deepEqual(await lookup(busy.netns, 'example.test', transport), ['192.0.2.1']);
      t.deepEqual(await lookup(task, 'monitoring_node-exporter-25', transport), ['10.0.1.25']);
    }
  }
});

test.serial(
  'queries wait while the daemon restarts, and for the names of the cluster',
  async (t) => {
    const guest = await run('guest', 'open');
    const exited = await run('exited', 'open');
    attachments.pop();
    const peer = ['peer', 'name', 'exited0', 'netns', host.netns];
    await inside(exited.netns, 'ip', 'link', 'add', 'witness', 'type', 'veth', ...peer);
    await host.call('close');
    await host.crash();
    const answers = Promise.all([
      ...['glibc', 'musl'].map((libc) => lookup(task, 'monitoring_node-exporter-25', 'once', libc)),
      lookup(task, 'example.test', 'tcp'),
      lookup(guest.netns, 'guest', 'once'),
    ]);
    const hasQuery = async (netns: string) =>
      /^UNCONN +[1-9]/.test(await inside(netns, 'ss', '-Hlun', 'src', '127.0.0.11'));
    await until('the queries', async () => (await hasQuery(task)) && hasQuery(guest.netns));

    await host.start();
    await host.call('networks.beginAdoption', [attachments, containerIdOf('guest')]);
    await Promise.all([host.call('setView', VIEW), host.call('adopt', [TASK])]);
    t.true(await hasQuery(guest.netns));
    await host.call('networks.finishAdoption');
    t.deepEqual(await answers, [['10.0.1.25'], ['10.0.1.25'], ['192.0.2.1'], [guest.address]]);
    await until(
      'the kernel to free the namespace of the exited container',
      async () => !(await host.run('ip', 'link', 'show')).includes('exited0'),
    );
  },
);

test.serial('the sockets do not keep the namespace of a removed container alive', async (t) => {
  const { netns } = await run('removed', 'open');
  // The kernel deletes both ends of a veth pair when it frees the namespace of one end.
  for (const [index, path] of [netns, task].entries()) {
    const peer = ['peer', 'name', `witness${index}`, 'netns', host.netns];
    await inside(path, 'ip', 'link', 'add', 'witness', 'type', 'veth', ...peer);
  }
  const hasWitness = async () => (await host.run('ip', 'link', 'show')).includes('witness');
  t.true(await hasWitness());
  await host.call('networks.detach', containerIdOf('removed'));
  await host.call('detach', TASK.taskId);
  await until('the kernel to free the namespaces', async () => !(await hasWitness()));
});

test.serial(
  'a running container without a DNS server causes a warning until it stops',
  async (t) => {
    const broken = attachments.filter(({ name }) => name === 'walled');
    await host.crash();
    await host.run('umount', `/run/netns/sw-c-${containerIdOf('walled').slice(0, 12)}`);
    await host.start();
    await host.call('networks.adopt', broken);
    const warnings = async () => (await host.call<string[]>('networks.warnings')).join();
    t.regex(
      await warnings(),
      /DNS resolution is unavailable in a running container: .* cannot create a socket in /,
    );
    await host.call('networks.detach', containerIdOf('walled'));
    t.is(await warnings(), '');
  },
);
