import { globSync, readFileSync } from 'node:fs';
import { dirname, join, normalize } from 'node:path';
import { fileURLToPath } from 'node:url';
import test from 'ava';

const ROOT = fileURLToPath(new URL('..', import.meta.url));

/** Returns the module that a file belongs to, for example `manager/ca` for `manager/ca/io/signer.ts`. */
function roomOf(file: string): string {
  const folders = dirname(file).split('/');
  const edge = folders.indexOf('io');
  return folders.slice(0, edge < 0 ? 2 : Math.min(edge, 2)).join('/');
}

/** Reports whether a file is a composition root, which assembles a program and which no module imports. */
const isComposition = (file: string): boolean =>
  file.endsWith('/main.ts') || file.endsWith('/open.ts');

/** Maps each module to the modules that it imports. */
function imports(): Map<string, Set<string>> {
  const found = new Map<string, Set<string>>();
  for (const file of globSync('{manager,agent,shared,cli,web}/**/*.ts', { cwd: ROOT })) {
    if (file.startsWith('shared/gen/') || isComposition(file)) continue;
    const room = roomOf(file);
    const others = found.get(room) ?? new Set();
    found.set(room, others);
    for (const [, path = ''] of readFileSync(join(ROOT, file), 'utf8').matchAll(
      /\bfrom '(\.{1,2}\/[^']+)'/g,
    )) {
      const other = roomOf(normalize(join(dirname(file), path)));
      if (other !== room && !other.startsWith('shared/gen')) others.add(other);
    }
  }
  return found;
}

test('no two rooms need each other: each can be read, tested and changed after those below it', (t) => {
  const left = imports();
  t.true(left.size > 30, `${left.size} rooms were found`);
  // Repeatedly remove the modules that import no remaining module. Any that are left are in an import cycle or depend
  // on one.
  for (;;) {
    const free = [...left].filter(([, others]) => ![...others].some((other) => left.has(other)));
    if (free.length === 0) break;
    for (const [room] of free) left.delete(room);
  }
  const circles = [...left].map(
    ([room, others]) => `${room} -> ${[...others].filter((other) => left.has(other)).join(', ')}`,
  );
  t.deepEqual(circles, []);
});
