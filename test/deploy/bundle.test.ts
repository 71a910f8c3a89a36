import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { Script } from 'node:vm';
import test, { type ExecutionContext } from 'ava';
import { bundlePrograms } from '../../deploy/bundle/bundle.ts';
import { sanitized, sanitizedAddonEnv } from '../support/c-programs.ts';

/** Bundles `agent/main.ts` from these sources, and returns a function that runs the result. */
async function bundled(
  t: ExecutionContext,
  sources: Readonly<Record<string, string>>,
  warmUp?: string[][],
) {
  const root = mkdtempSync(join(tmpdir(), 'shoal-bundle-'));
  t.teardown(() => rmSync(root, { recursive: true, force: true }));
  for (const [name, text] of Object.entries(sources)) {
    mkdirSync(dirname(join(root, name)), { recursive: true });
    writeFileSync(join(root, name), text);
  }
  const out = join(root, 'dist');
  await bundlePrograms(root, 'agent/main.ts', out, warmUp);
  const run = (env: NodeJS.ProcessEnv = {}) =>
    spawnSync(process.execPath, ['--expose-gc', join(out, 'agent/main.js')], {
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

test('a stack trace names the original files and lines', async (t) => {
  const { run } = await bundled(t, {
    'shared/fail.ts': `type Unused = Readonly<{
  a: number;
}>;
export function fail(): void {
  new URL('no url');
}`,
    'agent/main.ts': `import { fail } from '../shared/fail.ts';\n\n// A comment.\nfail();\n`,
  });
  const { stderr } = run();
  t.regex(
    stderr,
    /Invalid URL\n.*node:internal\/url.*\n +at fail \(shared\/fail\.ts:5\)\n +at agent\/main\.ts:4\n/,
  );
});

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

function codeCacheIn(out: string) {
  const file = readFileSync(join(out, 'agent/main.bundle'));
  const index = JSON.parse(file.subarray(-4 - file.readUInt32LE(file.length - 4), -4).toString());
  const start = index.sourceBytes + index.lineTableBytes;
  const cachedData = file.subarray(start, start + index.codeCacheBytes);
  const source = file.toString('latin1', 0, index.sourceBytes);
  const { cachedDataRejected } = new Script(source, { cachedData, filename: 'other.js' });
  return { cachedData, cachedDataRejected };
}

test('V8 accepts the code cache in a bundle', async (t) => {
  const { out } = await bundled(t, { 'agent/main.ts': 'console.log(1);' });
  t.false(codeCacheIn(out).cachedDataRejected);
});

test('a warm-up adds only the functions that have run to the code cache', async (t) => {
  const source = `function late() { console.log('has run late'); process.exitCode = 1; }
function never() { console.log('has never run'); }
setImmediate(process.argv[2] === 'late' ? late : never);`;
  const { out } = await bundled(t, { 'agent/main.ts': source }, [['late']]);
  const { cachedData, cachedDataRejected } = codeCacheIn(out);
  t.false(cachedDataRejected);
  t.true(cachedData.includes('has run late'));
  t.false(cachedData.includes('has never run'));
});
