import { readFileSync } from 'node:fs';
import test from 'ava';

const read = (path: string) => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8');

// `npm run layers` checks that the programs import only these dependencies, including lazy imports.
test('every runtime dependency is bundled, because the Debian package contains nothing else', (t) => {
  const { dependencies, bundleDependencies } = JSON.parse(read('package.json')) as {
    dependencies: Record<string, string>;
    bundleDependencies: string[];
  };
  t.deepEqual(bundleDependencies.toSorted(), Object.keys(dependencies).toSorted());
});

test("the Debian package neither requires nor recommends a package with Docker's daemon", (t) => {
  const names = [...read('deploy/debian/control').matchAll(/^(?:Depends|Recommends): (.*)$/gm)]
    .flatMap(([, list = '']) => list.split(/[,|]/))
    .map((entry) => entry.trim().split(' ')[0] ?? '');
  t.deepEqual(
    names.filter((name) => /docker|moby/.test(name)),
    ['docker-cli', 'docker-ce-cli'],
  );
});

test('the Debian package only suggests drbd-utils, which recommends a mail server', (t) => {
  const fields = [...read('deploy/debian/control').matchAll(/^(\w+): .*drbd-utils/gm)];
  t.deepEqual(
    fields.map(([, name]) => name),
    ['Suggests'],
  );
});
