// Uploads build contexts in chunks to the real Engine API, with a fake builder that records the unpacked files.
import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import {
  appendFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statfsSync,
  symlinkSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { buildOptions } from '../../../cli/build/build-options.ts';
import { serviceBuilder } from '../../../cli/build/io/service-builder.ts';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { parseIgnore } from '../../../shared/docker/dockerignore.ts';
import { EngineHost } from '../../support/engine-host.ts';
import { BUILT_ID } from '../../support/fake-builder.ts';
import { imageFixture } from '../../support/fake-host.ts';

/** Lists the type, mode, modification time and content of each file. */
function describe(directory: string): string {
  const script = `find . -mindepth 1 -printf '%p %y %m %l\\n' -type f -printf '%p %Ts\\n' -exec sha256sum {} + | sort`;
  return execFileSync('sh', ['-c', script], { cwd: directory, encoding: 'utf8' });
}

test('the builder receives the exact context, and only changed chunks are uploaded', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  host.images.images.set(BUILT_ID, imageFixture({ id: BUILT_ID, tags: ['web:abababababab'] }));
  let received = '';
  host.builder.work = async ({ context }, _, signal) => {
    received = describe((await context?.directory(['.'], signal)) ?? '');
  };
  const directory = join(host.folder, 'project');
  const deep = join(directory, 'ü'.repeat(100), 'd'.repeat(200));
  mkdirSync(deep, { recursive: true });
  writeFileSync(join(directory, 'Dockerfile'), 'FROM scratch\n');
  writeFileSync(join(directory, 'a.sh'), 'echo\n', { mode: 0o755 });
  writeFileSync(join(directory, 'empty\nname'), '');
  writeFileSync(
    join(deep, 'large'),
    hash('shake128', 'x', { outputEncoding: 'buffer', outputLength: 1e6 }),
  );
  symlinkSync('/nowhere', join(directory, 'link'));
  const engine = new Engine(`unix://${host.socketPath}`);
  const stored = () => readdirSync(join(host.folder, 'chunks')).length;
  const build = async () => {
    t.regex(
      String(await serviceBuilder(engine)(['web'], buildOptions(directory, {}))),
      /^web:(ab){6}@sha256:/,
    );
    t.is(received, describe(directory));
  };

  await build();
  const first = stored();
  await build();
  t.is(stored(), first);
  utimesSync(join(deep, 'large'), 1e9, 1e9);
  await build();
  t.is(stored(), first + 1, 'only the index is new');
  appendFileSync(join(directory, 'a.sh'), 'echo more\n');
  await build();
  t.is(stored(), first + 3);

  await engine.post('/build/prune');
  t.throws(stored, { code: 'ENOENT' });
  await build();
});

test('a context that does not fit in the cache is sent as an archive', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  host.images.images.set(BUILT_ID, imageFixture({ id: BUILT_ID, tags: ['web:abababababab'] }));
  let received = '';
  host.builder.work = async ({ context }, _, signal) => {
    received = describe((await context?.directory(['.'], signal)) ?? '');
  };
  const [directory, chunks] = [join(host.folder, 'project'), join(host.folder, 'chunks')];
  for (const each of [directory, chunks]) mkdirSync(each);
  writeFileSync(join(directory, 'Dockerfile'), 'FROM scratch\n');
  // A sparse file fills the cache without using the disk.
  const { blocks, bsize } = statfsSync(chunks);
  writeFileSync(join(chunks, 'sparse'), '');
  truncateSync(join(chunks, 'sparse'), Math.ceil(blocks * 0.021) * bsize);
  await serviceBuilder(new Engine(`unix://${host.socketPath}`))(
    ['web'],
    buildOptions(directory, {}),
  );
  t.is(received, describe(directory));
  t.deepEqual(readdirSync(chunks), ['sparse']);
});

test('the builder receives secrets, additional contexts and a Dockerfile from outside the context', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  host.images.images.set(BUILT_ID, imageFixture({ id: BUILT_ID, tags: ['web:abababababab'] }));
  const project = join(host.folder, 'project');
  const script = `mkdir -p project/app project/lib; cd project; echo FROM scratch >Dockerfile; echo hunter2 >token
    touch app/kept app/skipped lib/kept lib/skipped; echo skipped | tee Dockerfile.dockerignore >lib/.dockerignore`;
  execFileSync('sh', ['-c', script], { cwd: host.folder });
  host.builder.work = async (request, _, signal) => {
    const { client, context, namedContexts, dockerfile, ignore } = request;
    const filesOf = async (files: typeof context) =>
      readdirSync((await files?.directory(['.'], signal)) ?? '');
    const lib = namedContexts.get('lib');
    t.deepEqual(await filesOf(lib?.kind === 'files' ? lib.files : undefined), [
      '.dockerignore',
      'kept',
    ]);
    const rules = parseIgnore(ignore, 'cli');
    t.deepEqual(
      (await filesOf(context)).filter((name) => !rules.isIgnored(name)),
      ['kept'],
    );
    t.deepEqual(namedContexts.get('base'), { kind: 'image', reference: 'alpine:3' });
    t.is(String(dockerfile.content), 'FROM scratch\n');
    t.is(String(await client.secret('token', signal)), 'hunter2\n');
    t.is(String(await client.secret('empty', signal)), '');
    t.like(request, { noCache: ['test'], network: 'none', platform: 'linux/riscv64' });
  };
  await serviceBuilder(new Engine(`unix://${host.socketPath}`))(['web'], {
    ...buildOptions(join(project, 'app'), { file: '../Dockerfile' }),
    secrets: [
      { id: 'token', file: join(project, 'token') },
      { id: 'empty', value: '' },
    ],
    contexts: { Lib: join(project, 'lib'), 'base:latest': 'docker-image://alpine:3' },
    ...{ noCacheStages: ['test'], network: 'none', platforms: ['linux/riscv64'] },
  });
  const chunks = join(host.folder, 'chunks');
  const stored = readdirSync(chunks).map((name) => readFileSync(join(chunks, name), 'utf8'));
  t.notRegex(stored.join(), /hunter2/);
});
