// Usage: profile.ts FILE...
// Sums CPU profiles by function, as shares of the time in which the thread was not idle.
import { readFileSync } from 'node:fs';

type Frame = { functionName: string; url: string; lineNumber: number };
type Profile = {
  nodes: { id: number; callFrame: Frame; children?: number[] }[];
  samples: number[];
};

const SHOWN = 18;
const own = new Map<string, number>();
const below = new Map<string, number>();
let total = 0;

function nameOf({ functionName, url, lineNumber }: Frame): string {
  const path = url.replace(/^.*?\/(?=(agent|manager|shared|test)\/)|^.*node_modules\//, '');
  return `${functionName || '(anonymous)'} ${path}${url === '' ? '' : `:${lineNumber + 1}`}`;
}

function count(counts: Map<string, number>, name: string): void {
  counts.set(name, (counts.get(name) ?? 0) + 1);
}

for (const file of process.argv.slice(2)) {
  const { nodes, samples } = JSON.parse(readFileSync(file, 'utf8')) as Profile;
  const names = new Map(nodes.map(({ id, callFrame }) => [id, nameOf(callFrame)]));
  const parents = new Map(nodes.flatMap(({ id, children = [] }) => children.map((c) => [c, id])));
  for (const sample of samples) {
    const name = names.get(sample) ?? '';
    if (name.startsWith('(idle)')) continue;
    total += 1;
    count(own, name);
    const stack = new Set<string>();
    for (let id: number | undefined = sample; id !== undefined; id = parents.get(id)) {
      stack.add(names.get(id) ?? '');
    }
    for (const each of stack) if (/ (agent|manager|shared)\//.test(each)) count(below, each);
  }
}

for (const [title, counts] of [
  ['self time', own],
  ['total time of Shoal functions', below],
] as const) {
  console.log(title);
  for (const [name, samples] of [...counts].sort((a, b) => b[1] - a[1]).slice(0, SHOWN)) {
    console.log(`${((100 * samples) / total).toFixed(1).padStart(6)} % ${name}`);
  }
}
