import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { Comparison, type Difference, LIFE_CYCLE } from './compose/comparison.ts';
import { referenceVersion } from './support/reference.ts';

const PROJECTS = fileURLToPath(new URL('compose/projects', import.meta.url));
const names = readdirSync(PROJECTS);
const UNLISTED = `differences from dockerd ${referenceVersion()} that test/differential/DIFFERENCES.md does not list`;

const unlisted = (differences: readonly Difference[]) =>
  differences.flatMap(({ field, values, isListed }) => (isListed ? [] : `${field}: ${values}`));

const comparison = new Comparison('e2e-cmp');
test.before(() => comparison.start([LIFE_CYCLE, ...names.map((name) => join(PROJECTS, name))]));
test.after.always(() => comparison.stop());

test.serial('a stack goes through its life cycle as a Compose project does', async (t) => {
  const { differences, reference } = await comparison.compareLifeCycle();
  t.like(reference.database, {
    slowStart: { responds: 'database', binds: 'yes', container: 'kept' },
    hostRestart: { files: 'data ready', user: '999', hostname: 'same' },
  });
  t.deepEqual(unlisted(differences), [], UNLISTED);
});

for (const name of names) {
  test(`shoal stack deploy runs the project "${name}" as docker compose does`, async (t) => {
    const { errors, differences } = await comparison.compare(name);
    t.deepEqual(errors, []);
    t.deepEqual(unlisted(differences), [], UNLISTED);
  });
}
