import test from 'ava';
import { proxyAttachment } from '../../../../agent/network/proxy/attachment.ts';
import { BacklogClient } from '../../../../agent/network/proxy/backlog/io/client.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { until } from '../../../support/until.ts';
import { ask, serve, transfer } from '../support/clients.ts';
import { sh, UNDERLAY, Underlay } from '../support/underlay.ts';
import type { PlainView } from '../support/views.ts';

// Three hosts, each with the network attachment of an HTTP proxy. `web` has a route and a network policy, and runs on
// host 1. `other` only publishes a port, and runs on host 2. `late` starts on host 2 when the network has grown.

const PROXY_ADDRESS = '169.254.64.3';
const underlay = new Underlay();
const INGRESS = 'netingress000000000000001';
const TASKS = {
  web: { address: '10.85.0.10', host: 1 },
  other: { address: '10.85.0.11', host: 2 },
  late: { address: '10.85.1.10', host: 2 },
};
type Name = keyof typeof TASKS;
const namespaces = new Map<Name | number, string>();
const netns = (of: Name | number) => namespaces.get(of) ?? '';
let revision = 0;

const taskOf = (name: Name) => ({
  taskId: name.padEnd(25, '0'),
  serviceId: name,
  hostname: name,
  attachments: [{ networkId: INGRESS, address: `${TASKS[name].address}/24` }],
  hostPorts: [],
});

function view(hasGrown: boolean): PlainView {
  const service = (name: Name) => {
    const { address, host } = TASKS[name];
    const tasks = [{ id: taskOf(name).taskId, node: `node${host}`, address }];
    return { id: name, name, network: INGRESS, tasks };
  };
  const addedSubnets = hasGrown ? ['10.85.1.0/24'] : [];
  return {
    revision: ++revision,
    networks: [
      {
        id: INGRESS,
        name: 'ingress',
        vni: 4096,
        subnet: '10.85.0.0/24',
        addedSubnets,
        ingress: true,
      },
    ],
    hosts: underlay.hosts.map(({ nodeId, address }) => ({ id: nodeId, address })),
    services: [
      { ...service('web'), vip: '10.85.0.2', httpPorts: [8000], allowFrom: [] },
      { ...service('other'), vip: '10.85.0.3', ports: [[8080, 8000, 'tcp']] },
      ...(hasGrown ? [{ ...service('late'), httpPorts: [8000] }] : []),
    ],
  };
}

async function start(name: Name): Promise<void> {
  namespaces.set(name, (await underlay.host(TASKS[name].host).attach(taskOf(name))).netns);
  await serve(underlay, netns(name), name);
}

const answer = async (from: Name | number, address: string, withinMs?: number) =>
  (await ask(netns(from), 'tcp', address, 8000, 1, withinMs))[0] ?? '';

test.before(async () => {
  await underlay.up(3);
  await Promise.all(underlay.hosts.map((host) => host.call('adopt', [])));
  await underlay.setView(view(false));
  await Promise.all([start('web'), start('other')]);
  for (const [index, host] of underlay.hosts.entries()) {
    namespaces.set(index + 1, (await host.attach(proxyAttachment(INGRESS, PROXY_ADDRESS))).netns);
  }
});

test.after.always(() => underlay.down());

test.serial('proxies reach the task of a route on the same host and on other hosts', async (t) => {
  for (const host of [1, 2]) t.is(await answer(host, TASKS.web.address), `web ${PROXY_ADDRESS}`);
  t.true(await transfer(netns(2), TASKS.web.address, 8000));
});

test.serial('the proxies of all hosts can use the same source port at the same time', async (t) => {
  const code = `const socket = require('net').connect({ host: '${TASKS.web.address}', port: 8000, localPort: 4000 });
    socket.pipe(process.stdout);
    process.stdin.pipe(socket);`;
  const clients = [];
  for (const host of [2, 1, 3]) {
    const { stdin, stdout } = underlay.start(netns(host), process.execPath, '-e', code);
    const output = stdout?.[Symbol.asyncIterator]();
    const next = async () => String((await output?.next())?.value);
    t.is(await next(), `web ${PROXY_ADDRESS}\n`);
    clients.push({ host, stdin, next });
  }
  for (const { host, stdin, next } of clients) {
    stdin?.write(String(host));
    t.is(await next(), String(host));
  }
});

test.serial("a task's node reports its backlog to the proxies of all hosts", async (t) => {
  const port = 8100;
  // The server blocks after it has begun to listen, so its connections stay in the accept queue.
  const code = `require('net').createServer().listen(${port}, '0.0.0.0', () => {
    require('child_process').execSync('for n in 1 2 3 4 5; do : </dev/tcp/127.0.0.1/${port}; done', { shell: 'bash' });
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
  });`;
  const server = underlay.start(netns('web'), process.execPath, '-e', code);
  t.teardown(() => server.kill('SIGKILL'));
  const { taskId } = taskOf('web');
  for (const host of [1, 2, 3]) {
    const client = new BacklogClient(netns(host), systemClock);
    t.teardown(() => client.close());
    const reports = await until(`the report on host ${host}`, async () => {
      client.ask([{ taskId, address: TASKS.web.address, port }]);
      const taken = client.take();
      return taken.get(taskId) === 5 && taken;
    });
    t.deepEqual([...reports], [[taskId, 5]]);
  }
});

test.serial(
  'a proxy reaches neither other services nor anything outside the network',
  async (t) => {
    await serve(underlay, underlay.client, 'outside');
    t.is(await answer('other', `${UNDERLAY}.100`), `outside ${UNDERLAY}.2`);
    for (const address of [TASKS.other.address, `${UNDERLAY}.100`]) {
      t.is(await answer(1, address), 'ECONNREFUSED');
    }
  },
);

test.serial("a task reaches neither a route's port nor the proxy", async (t) => {
  await serve(underlay, netns(2), 'proxy');
  t.is(await answer('other', PROXY_ADDRESS), 'ECONNREFUSED');
  for (const address of [TASKS.web.address, '10.85.0.2']) {
    t.notRegex(await answer('other', address, 500), /^web/);
  }
});

test.serial("a task's packets with the proxy's address are not forwarded", async (t) => {
  const inTask = (...command: string[]) => sh('nsenter', `--net=${netns('other')}`, ...command);
  const route = ['10.85.0.0/24', 'via', '169.254.1.1', 'dev', 'eth0', 'onlink'];
  await inTask('ip', 'addr', 'add', `${PROXY_ADDRESS}/32`, 'dev', 'eth0');
  await inTask('ip', 'route', 'add', ...route, 'src', PROXY_ADDRESS);
  const received = async () => {
    const table = await sh('nsenter', `--net=${netns('web')}`, 'cat', '/proc/net/snmp');
    return table.split('\n').findLast((line) => line.startsWith('Udp: '));
  };
  const before = await received();
  await ask(netns('other'), 'udp', TASKS.web.address, 8000, 1, 300);
  t.is(await received(), before);
});

test.serial('a proxy keeps its link while the daemon restarts and the network grows', async (t) => {
  const host = underlay.host(3);
  await host.crash();
  t.is(await answer(3, TASKS.web.address), `web ${PROXY_ADDRESS}`);
  await host.start();
  await host.call('adopt', [proxyAttachment(INGRESS, PROXY_ADDRESS)]);
  await underlay.setView(view(true));
  await start('late');
  t.is(await answer(3, TASKS.late.address), `late ${PROXY_ADDRESS}`);
  t.deepEqual(await host.call('faults'), []);
});
