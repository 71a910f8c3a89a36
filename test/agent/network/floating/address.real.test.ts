// Runs shoal-address and the rules of a handover between two hosts and a client, which is also their gateway. The titles name
// the public bug reports of other projects that the cases reproduce.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import test, { type ExecutionContext } from 'ava';
import { handoverRules } from '../../../../agent/network/floating/handover.ts';
import type { Order } from '../../../../agent/network/floating/order.ts';
import { sanitized } from '../../../support/c-programs.ts';
import { until } from '../../../support/until.ts';
import { sh, UNDERLAY, UNDERLAY6, Underlay } from '../support/underlay.ts';

const PROGRAM = await sanitized('shoal-address');
const OWN_INTERFACES = new URL(
  '../../../../agent/network/floating/io/own-interfaces.ts',
  import.meta.url,
);
/** Longer than any test. */
const CONFIRMED = 900_000;
const SERVER = `require('net').createServer((socket) => socket.on('data', () => socket.write(process.argv[1] + '\\n'))).listen(80, () => console.log('listening'))`;
const CLIENT = `const socket = require('net').connect(80, process.argv[1]); process.stdin.pipe(socket).on('error', ({ code }) => console.log(code)).pipe(process.stdout)`;

type Name = 'h1' | 'h2';

async function network(t: ExecutionContext, family: 4 | 6) {
  const underlay = new Underlay();
  const directory = await mkdtemp(join(tmpdir(), 'shoal-address-'));
  t.teardown(async () => {
    await underlay.down();
    await rm(directory, { recursive: true });
  });
  await underlay.up(0);
  await underlay.plug('h1', `${UNDERLAY}.1`);
  await underlay.plug('h2', `${UNDERLAY}.2`);
  const at = (last: number | string) =>
    family === 4 ? `${UNDERLAY}.${last}` : `${UNDERLAY6}::${last}`;
  const [address, bits] = [at(50), family === 4 ? 32 : 128];
  const nsOf = (name: string) => `${underlay.prefix}-${name}`;
  const ip = (name: string, line: string) => sh('ip', '-n', nsOf(name), ...line.split(' '));
  const inside = (name: string, ...command: string[]) => {
    const child = spawn('nsenter', [`--net=/run/netns/${nsOf(name)}`, ...command], {
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    t.teardown(() => void child.kill('SIGKILL'));
    const lines: string[] = [];
    createInterface({ input: child.stdout }).on('line', (line) => lines.push(line));
    const prints = (pattern: RegExp) =>
      until(
        `${name} to print ${pattern}`,
        async () => pattern.test(lines.at(-1) ?? ''),
        60_000,
      ).catch((error: Error) => Promise.reject(new Error(`${error.message}: ${lines.join(', ')}`)));
    return { child, lines, prints, send: (line: string) => child.stdin.write(`${line}\n`) };
  };
  const has = async (name: Name, link = 'eth0') =>
    (await ip(name, `address show dev ${link}`)).includes(` ${address}/${bits} `);
  const macOf = async (name: Name) =>
    /ether (\S+)/.exec(await ip(name, 'link show eth0'))?.[1] ?? '';
  return {
    address,
    bits,
    ip,
    has,
    macOf,
    inside,
    start(name: Name, order: string) {
      const file = join(directory, name);
      const holder = inside(name, PROGRAM, file, address, 'eth0', at(name.slice(1)), at(100));
      holder.send(order);
      return { ...holder, file };
    },
    lacks: (name: Name) => until(`${name} to lose the address`, async () => !(await has(name))),
    /** Cuts or restores the link of a host, which keeps its carrier. */
    plug: (name: Name | 'cl', isPlugged: boolean) =>
      ip('ul', `link set ${name} ${isPlugged ? 'master br0' : 'nomaster'}`),
    /** Sets the client's cache, in which only an announcement changes a stale entry. */
    mislead: () =>
      ip('cl', `neighbour replace ${address} dev eth0 lladdr 02:00:00:00:00:99 nud stale`),
    leadsTo: (name: Name) =>
      until(`the client to have the MAC address of ${name}`, async () =>
        (await ip('cl', `neighbour show ${address}`)).includes(await macOf(name)),
      ),
    rules: (name: Name, order: Partial<Order>) => {
      const link = { name: 'eth0', ownAddress: at(name.slice(1)), gateway: '' };
      const given = {
        verb: 'hold',
        generation: 0,
        isConfirmable: false,
        forwardTo: '',
        ...order,
      } as const;
      return sh(
        'ip',
        'netns',
        'exec',
        nsOf(name),
        'nft',
        handoverRules(address, link, given) || 'list tables',
      );
    },
    at,
  };
}

for (const family of [4, 6] as const) {
  const title = (text: string) => `IPv${family}: ${text}`;

  test(
    title('a holder announces the address again after its link has returned (MetalLB 584)'),
    async (t) => {
      const the = await network(t, family);
      const h1 = the.start('h1', `hold 7 ${CONFIRMED}`);
      await h1.prints(/^7 held 0 -$/);
      await the.ip('ul', 'link set h1 down');
      await h1.prints(/^7 no-carrier/);
      t.false(await the.has('h1'));
      await the.mislead();
      await the.ip('ul', 'link set h1 up');
      await the.leadsTo('h1');
      await the.plug('cl', false);
      await h1.prints(/^7 held 1 -$/);
      await the.plug('cl', true);
      await h1.prints(/^7 held 0 -$/);
    },
  );

  test(
    title('an isolated holder keeps the address until another node announces it (MetalLB 589)'),
    async (t) => {
      const the = await network(t, family);
      const h1 = the.start('h1', 'hold 1 0');
      await h1.prints(/^1 held/);
      h1.child.stdin.end();
      await the.plug('h1', false);
      const h2 = the.start('h2', `hold 2 ${CONFIRMED}`);
      await h2.prints(/^2 held/);
      await the.mislead();
      t.true(await the.has('h1'));
      await the.plug('h1', true);
      await h1.prints(new RegExp(`^1 idle . ${await the.macOf('h2')}$`));
      t.false(await the.has('h1'));
      await the.leadsTo('h2');
      t.false(h2.lines.some((line) => line.includes('idle')));
      h2.child.kill('SIGTERM');
      await the.leadsTo('h1');
      t.false(await the.has('h2'));
    },
  );

  test(
    title('the address expires on a frozen holder, which does not take it back (keepalived 2238)'),
    async (t) => {
      const the = await network(t, family);
      const h1 = the.start('h1', 'hold 1 1000');
      await h1.prints(/^1 held/);
      h1.child.kill('SIGSTOP');
      await the.lacks('h1');
      await the.start('h2', `hold 2 ${CONFIRMED}`).prints(/^2 held/);
      h1.child.kill('SIGCONT');
      await h1.prints(/^1 idle/);
      t.deepEqual([await the.has('h1'), await the.has('h2')], [false, true]);
    },
  );

  test(
    title('a successor continues, and a former holder releases the address (kube-vip 996)'),
    async (t) => {
      const the = await network(t, family);
      const first = the.start('h1', `hold 1 ${CONFIRMED}`);
      await first.prints(/^1 held/);
      const exited = once(first.child, 'exit');
      const second = the.start('h1', 'hold 1 0');
      await second.prints(/^1 held/);
      t.deepEqual(await exited, [0, null]);
      second.send('standby 0 0');
      await second.prints(/^0 idle/);
      t.false(await the.has('h1'));
      second.send(`hold 2 ${CONFIRMED}`);
      await second.prints(/^2 held/);
      const [result] = await Promise.all([once(second.child, 'exit'), rm(second.file)]);
      t.deepEqual(result, [0, null]);
      t.false(await the.has('h1'));
    },
  );

  test(
    title(
      'a deleted address returns (keepalived 836), and never counts as an own one (kube-vip 1385)',
    ),
    async (t) => {
      const the = await network(t, family);
      await the.start('h1', `hold 1 ${CONFIRMED}`).prints(/^1 held/);
      await the.ip('h1', `address del ${the.address}/${the.bits} dev eth0`);
      await until('the address to return', () => the.has('h1'));
      const script = `import { ownInterfaces } from '${OWN_INTERFACES}'; console.log(JSON.stringify(ownInterfaces()))`;
      const listing = the.inside('h1', process.execPath, '--input-type=module', '-e', script);
      await listing.prints(/eth0/);
      t.true(listing.lines[0]?.includes(`"${the.at(1)}"`));
      t.false(listing.lines[0]?.includes(`"${the.address}"`));
      t.regex(await the.ip('h1', `route get ${the.at(100)}`), new RegExp(`src ${the.at(1)} `));
    },
  );

  test(
    title("a host's own address is neither deleted (kube-vip 1490) nor taken by a new holder"),
    async (t) => {
      const the = await network(t, family);
      await the.ip(
        'h1',
        `address add ${the.address}/${the.bits} dev eth0${family === 6 ? ' nodad' : ''}`,
      );
      const [h1, h2] = [the.start('h1', `hold 1 ${CONFIRMED}`), the.start('h2', 'hold 1 0')];
      await h1.prints(/^1 foreign/);
      await h2.prints(new RegExp(`^1 idle . ${await the.macOf('h1')}$`));
      await Promise.all([once(h1.child, 'exit'), rm(h1.file)]);
      t.regex(await the.ip('h1', `address show to ${the.address}`), /valid_lft forever/);
      t.false(await the.has('h2'));
    },
  );

  test(title('a connection continues on the previous holder after a planned move'), async (t) => {
    const the = await network(t, family);
    for (const name of ['h1', 'h2'])
      await the.inside(name, process.execPath, '-e', SERVER, name).prints(/listening/);
    const [h1, h2] = [the.start('h1', `hold 1 ${CONFIRMED}`), the.start('h2', 'standby 0 0')];
    await h1.prints(/^1 held/);
    const connect = () => the.inside('cl', process.execPath, '-e', CLIENT, the.address);
    const ask = async (client: ReturnType<typeof connect>) => {
      const count = client.lines.length;
      client.send('who');
      return until('a response', async () => client.lines[count]);
    };
    const old = connect();
    t.is(await ask(old), 'h1');
    await the.rules('h1', { verb: 'leave' });
    h1.send('leave 2 0');
    await h1.prints(/^2 held/);
    await the.rules('h2', { forwardTo: the.at(1) });
    h2.send(`hold 3 ${CONFIRMED}`);
    await h1.prints(/^2 lingering/);
    t.deepEqual([await the.has('h1'), await the.has('h1', 'lo')], [false, true]);
    // The previous holder must now ask for the client, and must not answer the client's question.
    for (const name of ['h1', 'cl']) await the.ip(name, 'neighbour flush all');
    t.deepEqual([await ask(old), await ask(connect()), await ask(old)], ['h1', 'h2', 'h1']);
    h1.send('standby 0 0');
    await h1.prints(/^0 idle/);
    t.false(await the.has('h1', 'lo'));
  });
}
