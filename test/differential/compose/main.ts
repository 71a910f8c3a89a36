/** Compares each project in a directory on dockerd and on Shoal. See ../README.md. */

import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { clientPath } from '../../support/docker-clients.ts';
import { Comparison, type Result } from './comparison.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    jobs: { type: 'string', default: '3' },
    name: { type: 'string', default: 'compose' },
    timeout: { type: 'string', default: '120' },
    output: { type: 'string' },
  },
});
const [directory, ...selected] = positionals;
if (directory === undefined || ![values.jobs, values.timeout].every((n) => /^[1-9]\d*$/.test(n))) {
  console.error(
    'Usage: npm run compare -- [--jobs 3] [--timeout 120] [--name compose] [--output DIRECTORY] DIRECTORY [PROJECT...]',
  );
  process.exit(2);
}
const all = readdirSync(directory, { withFileTypes: true }).filter((entry) => entry.isDirectory());
const names = selected.length > 0 ? selected : all.map(({ name }) => name);

process.env.PATH = clientPath('current');
const comparison = new Comparison(values.name);
for (const signal of ['SIGINT', 'SIGTERM'])
  process.once(signal, () => comparison.stop().finally(() => process.exit(130)));

let matching = 0;
try {
  await comparison.start(
    names.map((name) => resolve(directory, name)),
    Number(values.timeout),
  );
  const queue = names.values();
  const work = async () => {
    for (const name of queue) if (report(name, await comparison.compare(name))) matching++;
  };
  await Promise.all(Array.from({ length: Number(values.jobs) }, work));
} finally {
  await comparison.stop();
}
console.log(`${matching} of ${names.length} projects match dockerd`);
process.exitCode = matching === names.length ? 0 : 1;

/** Prints a result, and returns whether the project matches. */
function report(name: string, result: Result): boolean {
  const { errors, differences, preview } = result;
  const isMatch = errors.length === 0 && differences.every(({ isListed }) => isListed);
  const lines = [
    ...errors,
    ...differences.map((d) => `${d.isListed ? '(listed) ' : ''}${d.field}: ${d.values}`),
    ...(isMatch ? [] : [`shoal stack diff printed:\n${preview.trimEnd()}`]),
  ];
  console.log(`${isMatch ? 'matches' : 'DIFFERS'}  ${name}`);
  for (const line of lines) console.log(`    ${line.replaceAll('\n', '\n      ')}`);
  if (values.output !== undefined) {
    mkdirSync(values.output, { recursive: true });
    writeFileSync(join(values.output, `${name}.json`), JSON.stringify(result, null, 2));
  }
  return isMatch;
}
