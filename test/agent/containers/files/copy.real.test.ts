// Tests `docker cp` with the real CLI, on running and stopped containers of a private containerd.
import { execFileSync } from 'node:child_process';
import {
  lstatSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import anyTest, { type TestFn } from 'ava';
import { FilesApi } from '../../../support/files-api.ts';

const test = anyTest as TestFn;
let api: FilesApi;
test.before(async () => {
  api = await FilesApi.start();
});
test.after.always('nothing is left', async (t) => {
  if (api !== undefined) t.deepEqual(await api.close(), []);
});

const SLEEP = 'exec sleep 600';
const here = (name: string) => join(api.folder, name);

async function copied(t: { is: (a: unknown, b: unknown, m?: string) => void }, args: string[]) {
  const { code, stderr } = await api.docker(['cp', ...args]);
  t.is(code, 0, stderr);
}

function tarEntry(type: string, data: Buffer): Buffer {
  const entry = Buffer.alloc(1024);
  entry.write(data.length.toString(8).padStart(11, '0'), 124);
  entry.write(type, 156);
  entry.write('ustar\x0000', 257);
  entry.write(' '.repeat(8), 148);
  const sum = entry.subarray(0, 512).reduce((total, byte) => total + byte, 0);
  entry.write(`${sum.toString(8).padStart(6, '0')}\0 `, 148);
  data.copy(entry, 512);
  return entry;
}

async function refused(args: string[], input?: Uint8Array): Promise<string> {
  const { code, stderr } = await api.docker(['cp', ...args], input);
  return code === 0 ? 'it was not refused' : stderr.trim();
}

test.serial('files can be copied into and out of running and stopped containers', async (t) => {
  const { runtime } = api.host;
  writeFileSync(here('note'), 'hello\n');
  mkdirSync(here('tree/deep'), { recursive: true });
  writeFileSync(here('tree/deep/file'), 'deep');
  symlinkSync('deep/file', here('tree/link'));
  const id = await api.host.create(SLEEP);
  for (const state of ['created', 'running', 'exited']) {
    if (state === 'running') await runtime.start(id, AbortSignal.timeout(100_000));
    if (state === 'exited') {
      await runtime.kill(id, 9);
      await runtime.wait(id, AbortSignal.timeout(100_000));
    }
    t.true((await runtime.get(id))?.state.status === state);
    await copied(t, ['note', `${id}:/${state}`]);
    await copied(t, ['tree', `${id}:/tree-${state}`]);
    await copied(t, ['tree/.', `${id}:/tmp/`]);
    await copied(t, [`${id}:/${state}`, `out-${state}`]);
    t.is(readFileSync(here(`out-${state}`), 'utf8'), 'hello\n');
    await copied(t, [`${id}:/tree-${state}`, `back-${state}`]);
    t.is(readFileSync(here(`back-${state}/deep/file`), 'utf8'), 'deep');
    t.is(readlinkSync(here(`back-${state}/link`)), 'deep/file');
    await copied(t, [`${id}:/tmp/.`, `content-${state}`]);
    t.is(readFileSync(here(`content-${state}/link`), 'utf8'), 'deep');
    await copied(t, ['-L', `${id}:/tmp/link`, `followed-${state}`]);
    t.true(lstatSync(here(`followed-${state}`)).isFile());
  }
  await runtime.remove(id, { force: true });
});

test.serial(
  'a piped tar stream preserves owners, modes, times, links and sparse files',
  async (t) => {
    const id = await api.host.run(SLEEP);
    const from = here('original');
    mkdirSync(join(from, 'n'.repeat(150)), { recursive: true });
    const shell = (script: string) => execFileSync('sh', ['-ec', script], { cwd: from });
    shell(`echo x > a; ln a b; chown 123:456 a; chmod 4711 a; touch -d '2001-02-03 04:05:06' a
    mkfifo pipe; ln -s /etc abs; truncate -s 30M holes; printf end >> holes
    mkdir dated; echo y > dated/y; touch -d '1999-01-01' dated; echo long > ${'n'.repeat(150)}/z`);
    for (const format of ['gnu', 'pax']) {
      const tar = shell(`tar --format=${format} --sparse -cf - . | gzip`);
      await api.host.exec(id, 'rm -rf /in; mkdir /in');
      t.is((await api.docker(['cp', '-', `${id}:/in`], tar)).code, 0);
      const list = `cd /in; stat -c '%n %u %g %a %h %s %Y' a b holes dated ${'n'.repeat(150)}/z; readlink abs; du -k holes`;
      const { stdout } = await api.host.exec(id, list);
      const expected = String(shell(list.replace('cd /in; ', '')));
      t.is(stdout.replace(/\t/g, ' '), expected.replace(/\t/g, ' '), format);
    }
    const { stdout: back } = await api.docker(['cp', `${id}:/in`, '-']);
    writeFileSync(here('back.tar'), back);
    shell('mkdir ../again; tar -C ../again -xpf ../back.tar');
    const stat = `stat -c '%n %u %g %a %h %s %Y' a b holes dated`;
    t.is(String(execFileSync('sh', ['-c', stat], { cwd: here('again/in') })), String(shell(stat)));
    await api.host.runtime.remove(id, { force: true });
  },
);

test.serial('a copy never follows symlinks out of the container', async (t) => {
  const id = await api.host.run(
    `ln -s / /root-link; ln -s ../../../../../../.. /up; ln -s /up/etc /etc-link; mkdir /in; ${SLEEP}`,
  );
  const secret = here('secret');
  writeFileSync(secret, 'of the host');
  t.regex(await refused([`${id}:/root-link${secret}`, 'x']), /Could not find the file/);
  t.regex(await refused([`${id}:/up${secret}`, 'x']), /Could not find the file/);
  t.regex(await refused([`${id}:/proc/1/root/etc`, 'x']), /Could not find the file/);
  await copied(t, [secret, `${id}:/up/in/file`]);
  await copied(t, [secret, `${id}:/etc-link/file`]);
  t.is((await api.host.exec(id, 'cat /in/file /etc/file')).stdout, 'of the hostof the host');
  // This archive creates a symlink and then writes a later entry through it.
  mkdirSync(here('evil/sub'), { recursive: true });
  writeFileSync(here('evil/sub/planted'), 'x');
  const tar = execFileSync(
    'sh',
    [
      '-ec',
      `ln -s ${api.folder} way; tar -cf 1.tar way; rm way
       tar --transform 's,^evil/sub,way,' -rf 1.tar evil/sub/planted; cat 1.tar`,
    ],
    { cwd: api.folder },
  );
  await api.host.exec(id, `mkdir -p ${api.folder}`);
  t.is((await api.docker(['cp', '-', `${id}:/in`], tar)).code, 0);
  t.throws(() => statSync(here('planted')), { code: 'ENOENT' });
  t.is((await api.host.exec(id, `cat ${api.folder}/planted`)).stdout, 'x');
  const outside = execFileSync('tar', ['-P', '-cf', '-', '../evil/sub/planted'], {
    cwd: here('evil'),
  });
  t.regex(await refused(['-', `${id}:/in`], outside), /is outside of "\/in"/);
  await api.host.runtime.remove(id, { force: true });
});

test.serial(
  "a copy with a read-only, missing or wrong-type path fails with Docker's message",
  async (t) => {
    const { runtime } = api.host;
    writeFileSync(here('plain'), 'x');
    mkdirSync(here('volume'));
    mkdirSync(here('folder'), { recursive: true });
    const mount = {
      type: 'bind',
      source: here('volume'),
      propagation: '',
      recursive: true,
    } as const;
    const tmpfs = { type: 'tmpfs', readOnly: false, sizeBytes: 0, mode: 0o1777 } as const;
    const id = await api.host.run('echo t > /scratch/t; mkdir /open/dir; exec sleep 600', {
      readOnly: true,
      mounts: [
        { ...mount, target: '/open', readOnly: false },
        { ...mount, target: '/closed', readOnly: true },
        { ...tmpfs, target: '/scratch' },
      ],
    });
    const root = /container rootfs is marked read-only/;
    const volume = /mounted volume is marked read-only/;
    t.regex(await refused(['plain', `${id}:/x`]), root);
    t.regex(await refused(['plain', `${id}:/closed/x`]), volume);
    await copied(t, ['plain', `${id}:/open/x`]);
    await copied(t, ['plain', `${id}:/scratch/x`]);
    await copied(t, [`${id}:/scratch/t`, 't']);
    t.is(readFileSync(here('volume/x'), 'utf8'), 'x');
    t.regex(await refused(['folder', `${id}:/open/x`]), /cannot copy directory/);
    t.regex(
      await refused([`${id}:/missing`, 'x']),
      /Could not find the file \/missing in container/,
    );
    t.regex(await refused(['plain', `${id}:/missing/x`]), /Could not find the file \/missing/);
    mkdirSync(here('kinds/dir'), { recursive: true });
    writeFileSync(here('kinds/x'), '');
    writeFileSync(here('dir'), 'not a folder');
    t.regex(
      await refused(
        ['-', `${id}:/open`],
        execFileSync('tar', ['-cf', '-', 'dir'], { cwd: api.folder }),
      ),
      /cannot overwrite directory "\/open\/dir" with non-directory "\/open"/,
    );
    t.regex(
      await refused(['-', `${id}:/open`], Buffer.from('no tar'.repeat(200))),
      /invalid tar header/,
    );
    // The PAX record's length ends within the whitespace that precedes the length itself.
    const header = tarEntry('x', Buffer.from('\n\n\n\n\n5 '));
    const broken = Buffer.concat([header, tarEntry('0', Buffer.alloc(0))]);
    t.regex(await refused(['-', `${id}:/open`], broken), /invalid tar header/);
    await runtime.kill(id, 9);
    await runtime.wait(id, AbortSignal.timeout(100_000));
    t.regex(await refused(['plain', `${id}:/x`]), root, 'also at rest');
    t.regex(await refused(['plain', `${id}:/closed/x`]), volume, 'also at rest');
    await runtime.remove(id, { force: true });
  },
);

test.serial(
  'files can be copied before the first start to a directory bind-mounted through a symlink',
  async (t) => {
    mkdirSync(here('linked'));
    writeFileSync(here('early'), 'early');
    symlinkSync('linked', here('by-link'));
    const bound = {
      type: 'bind',
      source: here('by-link'),
      target: '/data',
      readOnly: false,
    } as const;
    const mounts = [{ ...bound, propagation: '', recursive: true }];
    const id = await api.host.create(SLEEP, { mounts });
    await copied(t, ['early', `${id}:/data/`]);
    t.is(readFileSync(here('linked/early'), 'utf8'), 'early');
    await api.host.runtime.start(id, AbortSignal.timeout(100_000));
    t.is((await api.host.exec(id, 'cat /data/early')).stdout, 'early');
    await api.host.runtime.remove(id, { force: true });
  },
);

test.serial(
  "copied files belong to the container's user with -a, and keep their owner otherwise",
  async (t) => {
    const id = await api.host.run(`mkdir -m 777 /in; ${SLEEP}`, { user: '12:34' });
    writeFileSync(here('mine'), 'x');
    execFileSync('chown', ['77:88', here('mine')]);
    await copied(t, ['mine', `${id}:/tmp/plain`]);
    await copied(t, ['-a', 'mine', `${id}:/tmp/archive`]);
    const { stdout } = await api.host.exec(id, 'stat -c %u:%g /tmp/plain /tmp/archive');
    t.is(stdout, '77:88\n12:34\n');
    await api.host.runtime.remove(id, { force: true });
  },
);

test.serial('a client disconnect stops the copy', async (t) => {
  const id = await api.host.run(`truncate -s 100G /endless; ${SLEEP}`);
  const leaving = new AbortController();
  const { tar } = await api.files.pack(id, '/endless', leaving.signal);
  await t.throwsAsync(
    async () => {
      for await (const _ of tar) leaving.abort(new Error('gone'));
    },
    { message: 'gone' },
  );
  const never = (async function* () {
    yield new Uint8Array(1);
    throw new Error('the line broke');
  })();
  const options = { keepKinds: false, asUser: false };
  await t.throwsAsync(api.files.unpack(id, '/', never, options, AbortSignal.timeout(100_000)), {
    message: 'the line broke',
  });
  await api.host.runtime.remove(id, { force: true });
});
