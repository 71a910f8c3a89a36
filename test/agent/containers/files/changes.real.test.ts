// `docker diff` and `docker export` with the real CLI.
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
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

/** Imports an image with extra files that a container can delete and replace. */
async function image(): Promise<{ imageId: string; chainId: string }> {
  const folder = mkdtempSync(join(api.folder, 'image-'));
  const script = `cp "$(command -v busybox)" .; mkdir -p bin data/old/deep gone same etc
    ln busybox bin/sh; mv busybox bin/busybox
    for name in sleep rm mkdir touch chmod mv cat; do ln -s busybox bin/$name; done
    echo a > data/old/a; echo b > data/old/deep/b; echo c > gone/c; echo d > same/d; echo e > etc/e
    chmod 755 .; tar -cf - .`;
  const tar = execFileSync('sh', ['-ec', script], { cwd: folder, maxBuffer: 64 << 20 });
  const made = await api.host.images.import(
    (async function* () {
      yield tar;
    })(),
    { reference: 'files:1', message: '', config: {}, signal: AbortSignal.timeout(100_000) },
  );
  return { imageId: made.id, chainId: made.chainId };
}

test.serial(
  'diff lists added, changed and deleted files, and export contains all files',
  async (t) => {
    const volume = join(api.folder, 'volume');
    mkdirSync(volume);
    writeFileSync(join(volume, 'in-volume'), 'v');
    const id = await api.host.run(
      `rm -rf /gone /data/old; mkdir -p /data/old/new; echo x > /data/old/a; echo y > /data/old/new/y
     echo more >> /etc/e; touch /same/added; chmod 700 /same/added; exec sleep 600`,
      {
        ...(await image()),
        mounts: [
          {
            type: 'bind',
            source: volume,
            target: '/same/volume',
            readOnly: false,
            propagation: '',
            recursive: true,
          },
        ],
      },
    );
    while ((await api.host.exec(id, 'ls /same/added')).code !== 0) await new Promise(setImmediate);
    const expected = [
      'C /data',
      'C /data/old',
      'D /data/old/deep',
      'C /data/old/a',
      'A /data/old/new',
      'A /data/old/new/y',
      'C /etc',
      'C /etc/e',
      'D /gone',
      'C /same',
      'A /same/added',
      'A /same/volume',
    ];
    const diff = async () =>
      String((await api.docker(['diff', id])).stdout)
        .trim()
        .split('\n');
    t.deepEqual(await diff(), expected);
    const files = async () => {
      const { code, stdout, stderr } = await api.docker(['export', id]);
      t.is(code, 0, stderr);
      const list = execFileSync('tar', ['-tf', '-'], { input: stdout, maxBuffer: 64 << 20 });
      return String(list).trim().split('\n');
    };
    for (const state of ['running', 'exited']) {
      const names = await files();
      t.true(names.includes('data/old/new/y'), state);
      t.true(names.includes('same/volume/'), state);
      t.false(names.includes('same/volume/in-volume'), state);
      t.deepEqual(
        names.filter((name) => /^(proc|sys)\/./.test(name)),
        [],
      );
      if (state === 'exited') break;
      await api.host.runtime.kill(id, 9);
      await api.host.runtime.wait(id, AbortSignal.timeout(100_000));
    }
    t.deepEqual(await diff(), expected);
    await api.host.runtime.remove(id, { force: true });
  },
);

test.serial('written() names the directories with new content outside the mounts', async (t) => {
  const source = join(api.folder, 'mounted.conf');
  writeFileSync(source, 'c');
  const bind = { readOnly: true, propagation: '', recursive: true };
  const id = await api.host.run('exec sleep 600', {
    ...(await image()),
    mounts: [{ type: 'bind', source, target: '/app/mounted.conf', ...bind }],
  });
  const after = async (script: string) => {
    t.is((await api.host.exec(id, script)).code, 0);
    const { Directories, Complete } = await api.files.written(id, AbortSignal.timeout(100_000));
    return [Complete, ...Directories.map(({ Path, Files }) => `${Path} ${Files}`)];
  };
  const fill = (directory: string) =>
    `mkdir -p ${directory}; i=0; while [ $((i+=1)) -le 10001 ]; do : > ${directory}/$i.log; done`;
  t.deepEqual(
    await after(`mkdir -p /tmp /run /var/log /empty; chmod 600 /same/d; rm /gone/c
      for file in /tmp/a /run/b /var/log/c; do echo x > $file; done; ${fill('/app/Cache')}`),
    [true],
  );
  t.deepEqual(await after('mkdir /app/run; echo x > /app/run/a; echo more >> /data/old/a'), [
    true,
    '/data/old 1',
    '/app/run 1',
  ]);
  const uploaded = await after(`for at in Uploads/tmp media/7/Logs media/node_modules; do
    mkdir -p /srv/$at; echo x > /srv/$at/a.jpg; done`);
  t.deepEqual(uploaded.filter((line) => String(line).startsWith('/srv')).sort(), [
    '/srv/Uploads/tmp 1',
    '/srv/media/7/Logs 1',
  ]);
  t.deepEqual(await after(fill('/a')), [false]);
  await api.host.runtime.remove(id, { force: true });
});

test.serial("hidden() lists the image's files that a mount lacks or has changed", async (t) => {
  const source = mkdtempSync(join(api.folder, 'data-'));
  const bind = { readOnly: false, propagation: '', recursive: true };
  const id = await api.host.run('exec sleep 600', {
    ...(await image()),
    workingDir: '/data',
    mounts: ['/data', '/new'].map((target) => ({ type: 'bind', source, target, ...bind })),
  });
  const after = async (script: string) => {
    t.is((await api.host.exec(id, script)).code, 0);
    const { Mounts } = await api.files.hidden(id, AbortSignal.timeout(100_000));
    t.like(Mounts, [{ Target: '/data', HasWorkingDirectory: true, SearchedDepth: undefined }]);
    return Mounts.flatMap(({ Files }) =>
      Files.map(({ Path, Version }) => Path + (Version ? '' : '/')),
    );
  };
  t.deepEqual(await after('true'), ['/data/old/']);
  t.deepEqual(await after('mkdir -p old/deep; echo x > old/a'), [
    '/data/old/a',
    '/data/old/deep/b',
  ]);
  t.deepEqual(await after('echo a > old/a; echo b > old/deep/b; echo c > own'), []);
  await api.host.exec(id, 'rm old/a');
  await api.host.runtime.kill(id, 9);
  await api.host.runtime.wait(id, AbortSignal.timeout(100_000));
  const { Mounts } = await api.files.hidden(id, AbortSignal.timeout(100_000));
  t.like(Mounts, [{ Files: [{ Path: '/data/old/a' }] }]);
  await api.host.runtime.remove(id, { force: true });
});
