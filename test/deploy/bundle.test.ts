import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { Script } from 'node:vm';
import test, { type ExecutionContext } from 'ava';
import { bundlePrograms } from '../../deploy/bundle/bundle.ts';
import type { BundleIndex } from '../../deploy/bundle/format.ts';
import { sanitized, sanitizedAddonEnv } from '../support/c-programs.ts';

/** Bundles a program from these sources, and returns a function that runs the result. */
async function bundled(
  t: ExecutionContext,
  sources: Readonly<Record<string, string>>,
  program = 'agent/main',
) {
  const root = mkdtempSync(join(tmpdir(), 'shoal-bundle-'));
  t.teardown(() => rmSync(root, { recursive: true, force: true }));
  for (const [name, text] of Object.entries(sources)) {
    mkdirSync(dirname(join(root, name)), { recursive: true });
    writeFileSync(join(root, name), text);
  }
  const out = join(root, 'dist');
  await bundlePrograms(root, `${program}.ts`, out);
  const run = (env: NodeJS.ProcessEnv = {}) =>
    spawnSync(process.execPath, ['--expose-gc', join(out, `${program}.js`)], {
      encoding: 'utf8',
      env,
    });
  return { out, run };
}

test('a bundled program starts its worker, and modules keep their own URLs', async (t) => {
  const { out, run } = await bundled(t, {
    'shared/io/root.ts': `export const root: string = new URL('../../', import.meta.url).pathname;`,
    'agent/io/worker.ts': `import { root } from '../../shared/io/root.ts';\nconsole.log('worker', root);`,
    'agent/io/start.ts': `import { Worker } from 'node:worker_threads';
export const start = () => new Worker(new URL('./worker.ts', import.meta.url));`,
    'agent/main.ts': `import { root } from '../shared/io/root.ts';
console.log('main', root);
import('./io/start.ts').then(({ start }) => start());`,
  });
  const { stdout, stderr } = run();
  t.is(stdout, `main ${out}/\nworker ${out}/\n`, stderr);
});

for (const program of ['agent/main', 'cli/main']) {
  test(`a stack trace of ${program} names the original files and lines`, async (t) => {
    const sources = {
      'shared/fail.ts': `type Unused = Readonly<{
  a: number;
}>;
export function fail(): void {
  new URL('no url');
}`,
      [`${program}.ts`]: `import { fail } from '../shared/fail.ts';\n\n// A comment.\nfail();\n`,
    };
    const { stderr } = (await bundled(t, sources, program)).run();
    t.regex(stderr, /Invalid URL\n.*node:internal\/url.*\n +at fail \(shared\/fail\.ts:5\)\n/);
    t.true(stderr.includes(`:5)\n    at ${program}.ts:4\n`), stderr);
  });

  test(`V8 accepts the code caches of ${program}`, async (t) => {
    const sources = {
      'shared/one.ts': 'export const one = () => 1;',
      [`${program}.ts`]: `import { one } from '../shared/one.ts';\nconsole.log(one());`,
    };
    const { out } = await bundled(t, sources, program);
    const rejections = rejectedCaches(readFileSync(join(out, `${program}.bundle`)));
    t.deepEqual(new Set(rejections), new Set([false]));
  });
}

test('non-ASCII text survives, with and without the addon that maps the source', async (t) => {
  const { run } = await bundled(t, {
    'agent/main.ts': `import { readFileSync } from 'node:fs';
import { join } from 'node:path';
const addon = { exports: {} };
if (process.env.SHOAL_LIB) process.dlopen(addon, join(process.env.SHOAL_LIB, 'shoal-native.node'));
addon.exports.releaseSource?.();
// V8 compiles this function from the source after its pages were released.
function late() { return ['µs → 🐟', /^[µ🐟]+$/u.test('🐟µ')]; }
console.log(...late(), readFileSync('/proc/self/maps', 'utf8').includes('main.bundle'));`,
  });
  t.is(run().stdout, 'µs → 🐟 true false\n');
  const SHOAL_LIB = dirname(await sanitized('shoal-native.node'));
  const mapped = run({ ...(await sanitizedAddonEnv()), SHOAL_LIB });
  t.is(mapped.stdout, 'µs → 🐟 true true\n', mapped.stderr);
});

test('a bundle loads the packages of optional features from node_modules', async (t) => {
  const { out, run } = await bundled(t, {
    'agent/main.ts': `import { createRequire } from 'node:module';
const require = createRequire(import.meta.url);
async function main() {
  const functions = [
    (await import('ioredis')).Redis,
    (await import('nodemailer/lib/smtp-connection')).default,
    (await import('nodemailer/lib/mail-composer')).default,
    (await import('@nats-io/transport-node')).connect,
    (await import('@nats-io/jetstream')).jetstream,
    (await import('openid-client')).discovery,
    require('js-yaml').load,
    require('re2js').RE2JS,
  ];
  console.log(functions.every((each) => typeof each === 'function'));
}
void main();`,
  });
  symlinkSync(join(import.meta.dirname, '../../node_modules'), join(out, '../node_modules'));
  t.like(run(), { stdout: 'true\n', stderr: '' });
});

test('a program that uses only the messages of a generated service is bundled without gRPC', async (t) => {
  const control = join(import.meta.dirname, '../../shared/gen/shoal/v1/control.ts');
  const { out, run } = await bundled(t, {
    'agent/main.ts': `import { BackupMessage } from '${control}';\nconsole.log(typeof BackupMessage.decode);`,
  });
  t.is(run().stdout, 'function\n');
  t.false(readFileSync(join(out, 'agent/main.bundle'), 'latin1').includes('@grpc/grpc-js'));
});

test('the CLI runs a module once, when one of its exports is first read', async (t) => {
  const sources = {
    'shared/count.ts': `console.log('count');
export let count = 0;
export const increment = () => ++count;`,
    'shared/index.ts': `export { increment as next } from './count.ts';`,
    'shared/unread.ts': `console.log('unread');\nexport const unread = 1;`,
    'cli/main.ts': `import { count } from '../shared/count.ts';
import { next } from '../shared/index.ts';
import { unread } from '../shared/unread.ts';
console.log('main');
console.log(next(), count, process.argv.length > 9 ? unread : 'µ');
import('../shared/count.ts').then(({ increment }) => console.log(increment(), count));`,
  };
  const { run } = await bundled(t, sources, 'cli/main');
  t.like(run(), { stdout: 'main\ncount\n1 1 µ\n2 2\n', stderr: '' });
});

test('the CLI supports every form of import, also from npm packages', async (t) => {
  const sources = {
    'node_modules/common/package.json': '{}',
    'node_modules/common/index.js': `exports.named = 'named';`,
    'node_modules/modern/package.json': '{"type":"module"}',
    'node_modules/modern/index.js': `export default 'modern';`,
    'package.json': '{"type":"module"}',
    'shared/default.ts': `export default 'default';`,
    'shared/all.ts': `export * from './star.ts';`,
    'shared/star.ts': `export const $star = 'star';`,
    'shared/space.ts': `export const a = 1;\nexport const b = 2;`,
    'cli/main.ts': `import path from 'node:path';
import common, { named } from 'common';
import modern from 'modern';
import { $star } from '../shared/all.ts';
import own from '../shared/default.ts';
import * as space from '../shared/space.ts';
console.log(path.sep, common.named, named, modern, $star, own, Object.values(space).join());
import('../shared/default.ts').then((module) => console.log(module.default));`,
  };
  const { run } = await bundled(t, sources, 'cli/main');
  t.like(run(), { stdout: '/ named named modern star default 1,2\ndefault\n', stderr: '' });
});

test('the CLI omits unused exports, and keeps those that only an indirect import uses', async (t) => {
  const sources = {
    'shared/words.ts': `export const [first, second] = ['first', 'second'];
export const late = () => 'late';
export const unused = () => 'never imported';`,
    'shared/outer.ts': `export { inner } from './inner.ts';`,
    'shared/inner.ts': `import { late } from './words.ts';\nexport const inner = () => late();`,
    'cli/main.ts': `import { inner } from '../shared/outer.ts';
import { first } from '../shared/words.ts';
console.log(first, inner());`,
  };
  const { out, run } = await bundled(t, sources, 'cli/main');
  t.is(run().stdout, 'first late\n');
  t.false(readFileSync(join(out, 'cli/main.bundle'), 'latin1').includes('never imported'));
});

test('the build of the CLI rejects an import for side effects', async (t) => {
  const sources = { 'cli/effect.ts': 'console.log(1);', 'cli/main.ts': `import './effect.ts';` };
  await t.throwsAsync(bundled(t, sources, 'cli/main'), { message: /import for side effects/ });
});

test('a module of the CLI that fails to load fails for every import', async (t) => {
  const sources = {
    'shared/broken.ts': `export const value = JSON.parse('{');`,
    'cli/main.ts': `const load = () => import('../shared/broken.ts').catch((error) => error.name);
Promise.all([load(), load()]).then((results) => console.log(...results));`,
  };
  t.is((await bundled(t, sources, 'cli/main')).run().stdout, 'SyntaxError SyntaxError\n');
});

/** Reports for each part of a bundle whether V8 rejects its code cache. */
function rejectedCaches(file: Buffer) {
  const indexStart = -4 - file.readUInt32LE(file.length - 4);
  const index: BundleIndex = JSON.parse(file.subarray(indexStart, -4).toString());
  const caches = file.subarray(index.sourceBytes + index.lineTableBytes);
  return Object.values(index.parts).map(([start, length, lineOffset, cacheStart, cacheBytes]) => {
    const source = file.toString('latin1', start, start + length);
    const cachedData = caches.subarray(cacheStart, cacheStart + cacheBytes);
    return new Script(source, { cachedData, lineOffset, filename: 'other.js' }).cachedDataRejected;
  });
}
