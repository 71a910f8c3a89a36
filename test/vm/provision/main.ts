/**
 * `main.ts [--package FILE] [--keep] [--reuse] [STEP...]`
 * Sets up two empty servers with `shoal cluster init` and `shoal node add`. See ../README.md. Prints one line per step, and
 * stops at the first failure.
 */
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { loadavg, tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { messageOf } from '../../../shared/errors.ts';
import { diagnostics, run, SERVERS, servers } from './servers.ts';
import { STEPS } from './steps.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    package: { type: 'string' },
    keep: { type: 'boolean', default: false },
    reuse: { type: 'boolean', default: false },
  },
});
const steps = (positionals.length > 0 ? positionals : Object.keys(STEPS)).map((name) => {
  const step = STEPS[name];
  if (step === undefined) throw new RangeError(`the steps are: ${Object.keys(STEPS).join(', ')}`);
  return { name, step };
});

/** Builds this checkout's package and its SHA256SUMS in `directory`, and returns the package's path. */
async function buildPackage(directory: string): Promise<string> {
  const script = 'bash deploy/debian/build.sh amd64 "$0" && cd "$0" && sha256sum *.deb >SHA256SUMS';
  await run('env', 'SHOAL_DEB_COMPRESSION=gzip', 'sh', '-c', script, directory);
  return join(directory, (await readdir(directory)).find((name) => name.endsWith('.deb')) ?? '');
}

const work = await mkdtemp(join(tmpdir(), 'shoal-provision-'));
async function tearDown(): Promise<void> {
  if (!values.keep) await servers('down');
  await rm(work, { recursive: true, force: true });
}
for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, () => tearDown().finally(() => process.exit(130)));
}

const stamp = () => `[${Math.round(process.uptime())} s, load ${loadavg()[0]?.toFixed(1)}]`;
let current = 'start';
try {
  const deb = values.package ? resolve(values.package) : await buildPackage(join(work, 'deb'));
  if (!values.reuse) await servers('up', String(SERVERS.length));
  for (const { name, step } of steps) {
    current = name;
    const result = await step({ deb, work });
    console.log(`ok    ${stamp()} ${name}: ${result}`);
  }
} catch (error) {
  console.log(`FAIL  ${stamp()} ${current}: ${messageOf(error)}`);
  console.error(await diagnostics());
  process.exitCode = 1;
} finally {
  await tearDown();
}
