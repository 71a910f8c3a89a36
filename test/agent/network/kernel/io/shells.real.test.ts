import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { IpShell, NftReader, NftShell } from '../../../../../agent/network/kernel/io/shells.ts';
import { systemClock } from '../../../../../shared/io/system.ts';

const namespace = `shells${process.pid}`;
const folder = mkdtempSync(join(tmpdir(), 'shells-'));
const TABLE = `keep${process.pid}`;

test.before(() => {
  execFileSync('/sbin/ip', ['netns', 'add', namespace]);
});
test.after.always(() => {
  execFileSync('/sbin/ip', ['netns', 'del', namespace]);
  rmSync(folder, { recursive: true });
});

/** Returns the resident memory of this process's children, in KiB. */
function toolsKiB(): number {
  let total = 0;
  for (const pid of readdirSync('/proc').filter((name) => /^\d+$/.test(name))) {
    try {
      const status = readFileSync(`/proc/${pid}/status`, 'utf8');
      if (!status.includes(`\nPPid:\t${process.pid}\n`)) continue;
      total += Number(/^VmRSS:\s+(\d+)/m.exec(status)?.[1] ?? 0);
    } catch (error) {
      if (!/ENOENT|ESRCH/.test(String(error))) throw error; // The process exited in the meantime.
    }
  }
  return total;
}

const ROUNDS = 400;
const ADDRESSES = Array.from({ length: 250 }, (_, i) => `10.9.0.${i}`).join(', ');

test.serial(
  'tool shells that run thousands of commands neither grow nor leave a file',
  async (t) => {
    const nft = new NftShell(systemClock, namespace);
    const reader = new NftReader(systemClock, namespace);
    const ip = new IpShell(systemClock, namespace, 'ip');
    await nft.apply(`add table ip ${TABLE}\nadd set ip ${TABLE} a { type ipv4_addr; }`);
    const work = async (count: number) => {
      for (let i = 0; i < count; i++) {
        const verb = i % 2 === 0 ? 'add' : 'delete';
        await nft.apply(`${verb} element ip ${TABLE} a { ${ADDRESSES} }`);
        const [set = ''] = await reader.sets(`ip ${TABLE}`, ['a']);
        t.is(set.includes('10.9.0.99'), i % 2 === 0, `command ${i} is in the kernel`);
        const errors = await ip.run([`route add 10.9.${i % 250}.0/24 dev nowhere`]);
        t.deepEqual(
          errors.map(({ index }) => index),
          [0],
        );
      }
    };
    await work(70);
    const beforeKiB = toolsKiB();
    await work(ROUNDS);
    const grownKiB = toolsKiB() - beforeKiB;
    t.true(grownKiB < 1_000, `${grownKiB} KiB more after ${ROUNDS} rounds`);
    await Promise.all([nft.close(), reader.close(), ip.close()]);
    const history = '/.nft.history';
    t.false(existsSync(history) && readFileSync(history, 'latin1').includes(TABLE));
  },
);

test.serial(
  'the nft shell and reader work with an nft that was built without a line editor',
  async (t) => {
    const tool = join(folder, 'nft');
    writeFileSync(
      tool,
      `#!/bin/sh
for word; do
  [ "$word" != -i ] || { echo "nft: interactive CLI not supported in this build" >&2; exit 1; }
done
exec nft "$@"
`,
    );
    chmodSync(tool, 0o755);
    const nft = new NftShell(systemClock, namespace, tool);
    const reader = new NftReader(systemClock, namespace, tool);
    await nft.apply('add table ip plain\nadd set ip plain a { type ipv4_addr; }');
    await nft.apply('add set ip plain b { type ipv4_addr; elements = { 10.0.0.7 }; }');
    const sets = await reader.sets('ip plain', ['a', 'b']);
    t.deepEqual(
      sets.map((text) => text.includes('10.0.0.7')),
      [false, true],
    );
    await t.throwsAsync(nft.apply('delete element ip plain a { 10.0.0.1 }'), { message: /^nft: / });
    await t.throwsAsync(reader.sets('ip plain', ['a', 'c']), { message: /^nft: / });
    await Promise.all([nft.close(), reader.close()]);
  },
);
