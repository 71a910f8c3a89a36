import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import test from 'ava';
import { sanitizedAddonEnv } from '../../../../support/c-programs.ts';

/** Runs in a new network namespace, and prints one line for each result. */
const SCRIPT = `
import { execFileSync } from 'node:child_process';
import { onNftablesChange, openSockets } from './agent/network/kernel/io/namespace-sockets.ts';
const run = (program, ...args) => execFileSync(program, args, { env: { PATH: '/usr/sbin:/usr/bin:/sbin:/bin' } });
run('ip', 'link', 'set', 'lo', 'up');
const own = '/proc/self/ns/net';
const address = { address: '127.0.0.11', port: 53 };
for (let i = 0; i < 2; i++) console.log(openSockets(own, ['udp-listener', 'tcp-listener'], address).length);
console.log(openSockets(own, ['udp-client', 'tcp-client'], address).length);
for (const [path, text] of [['/missing', '127.0.0.1'], ['/'.repeat(9000), '127.0.0.1'], [own, '1'.repeat(9000)]]) {
  try {
    openSockets(path, ['tcp-client'], { address: text, port: 53 });
  } catch (error) {
    console.log(error.code);
  }
}
const [netfilter] = openSockets(own, ['netfilter', 'route']);
const keepAlive = setInterval(() => {}, 1000);
onNftablesChange(netfilter, () => {
  console.log('changed');
  clearInterval(keepAlive);
});
run('nft', 'add', 'table', 'ip', 'test');
`;

test('the addon opens sockets, reports errors and watches nftables without a sanitizer report', async (t) => {
  const { LD_PRELOAD, ...env } = await sanitizedAddonEnv();
  const node = [
    'env',
    `LD_PRELOAD=${LD_PRELOAD}`,
    process.execPath,
    '--input-type=module',
    '-e',
    SCRIPT,
  ];
  const { stdout } = await promisify(execFile)('unshare', ['--net', ...node], { env });
  t.deepEqual(stdout.trim().split('\n'), [
    '2',
    '2',
    '2',
    'internal',
    'internal',
    'internal',
    'changed',
  ]);
});
