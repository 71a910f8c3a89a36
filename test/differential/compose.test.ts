import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { Comparison } from './compose/comparison.ts';
import { hasReferenceVersion } from './support/reference.ts';

const PROJECTS = fileURLToPath(new URL('compose/projects', import.meta.url));
const names = readdirSync(PROJECTS);

if (hasReferenceVersion()) {
  const comparison = new Comparison('e2e-cmp');
  test.before(() => comparison.start(names.map((name) => join(PROJECTS, name))));
  test.after.always(() => comparison.stop());

  for (const name of names) {
    test(`shoal stack deploy runs the project "${name}" as docker compose does`, async (t) => {
      const { errors, differences } = await comparison.compare(name);
      t.deepEqual(errors, []);
      t.deepEqual(
        differences.flatMap(({ field, values, isListed }) =>
          isListed ? [] : `${field}: ${values}`,
        ),
        [],
        'differences that docs/reference/compatibility.md does not list',
      );
    });
  }
} else {
  test.skip('Compose projects (needs dockerd 28.5)', (t) => t.fail());
}
