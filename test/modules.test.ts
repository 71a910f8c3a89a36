import { globSync, readFileSync } from 'node:fs';
import { dirname, join, normalize } from 'node:path';
import { fileURLToPath } from 'node:url';
import test from 'ava';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
/** Matches static, type and lazy imports of relative paths. */
const IMPORT = /\b(?:from |import\(\s*|import )'(\.{1,2}\/[^']+)'/g;
/** Directories that belong to their parent's module. The image store and its peers call each other. */
const PART_OF_PARENT = ['agent/image/peers'];
/** The directories whose subdirectories are modules. Four subsystems of the manager are one module each. */
const DIVIDED =
  /^(agent|shared\/(model|project)|manager(?!\/(autoscaler|problems|store|raft)\/))\//;

type Graph = Map<string, Set<string>>;
type ModuleOf = (file: string) => string;

/**
 * Returns the first `depth` directories of a file's path. An `io/` directory belongs to its parent, except for
 * `shared/io`, which is built on other modules of `shared`.
 */
function directoryOf(file: string, depth: number): string {
  if (file.startsWith('shared/io/')) return 'shared/io';
  const directories = dirname(file).split('/');
  const io = directories.indexOf('io');
  return directories.slice(0, io < 0 ? depth : Math.min(io, depth)).join('/');
}

/** Returns a file's top-level module, such as `cli/stack` or the subsystem `agent/network`. */
const topModuleOf: ModuleOf = (file) => directoryOf(file, 2);

/** Like `topModuleOf`, but divides the daemons' subsystems, `shared/model` and `shared/project`, as in `agent/network/dns`. */
const innerModuleOf: ModuleOf = (file) => {
  const module = directoryOf(file, DIVIDED.test(file) ? 3 : 2);
  return PART_OF_PARENT.includes(module) ? dirname(module) : module;
};

/** Reports whether a file is a composition root. Only other composition roots import it. */
const isCompositionRoot = (file: string): boolean =>
  file.endsWith('/main.ts') || /^(agent|manager\/server|shared)\/[^/]+\/open\.ts$/.test(file);

/** Maps each source file to the files that it imports. */
const FILE_IMPORTS = new Map(
  globSync('{manager,agent,shared,cli,web}/**/*.ts', { cwd: ROOT })
    .filter((file) => !file.startsWith('shared/gen/') && !isCompositionRoot(file))
    .map((file) => [
      file,
      [...readFileSync(join(ROOT, file), 'utf8').matchAll(IMPORT)]
        .map(([, path = '']) => normalize(join(dirname(file), path)))
        .filter((imported) => !imported.startsWith('shared/gen/')),
    ]),
);

/** Maps each module to the other modules that it imports. */
function moduleGraph(files: ReadonlyMap<string, readonly string[]>, moduleOf: ModuleOf): Graph {
  const graph: Graph = new Map();
  for (const [file, imported] of files) {
    const module = moduleOf(file);
    const others = graph.get(module) ?? new Set();
    graph.set(module, others);
    for (const other of imported.map(moduleOf)) if (other !== module) others.add(other);
  }
  return graph;
}

/** Returns the imports between modules that are part of a cycle. */
function cyclicImports(graph: Graph): string[] {
  const reaches = (from: string, to: string): boolean => {
    const seen = new Set([from]);
    // Iterating over a set also visits the elements that are added meanwhile.
    for (const module of seen) for (const other of graph.get(module) ?? []) seen.add(other);
    return seen.has(to);
  };
  return [...graph].flatMap(([module, others]) =>
    [...others].filter((other) => reaches(other, module)).map((other) => `${module} -> ${other}`),
  );
}

for (const [level, moduleOf, minimum] of [
  ['top-level modules', topModuleOf, 30],
  ["the modules inside the daemons' subsystems and shared/model", innerModuleOf, 80],
] as const) {
  test(`there are no import cycles between ${level}`, (t) => {
    const graph = moduleGraph(FILE_IMPORTS, moduleOf);
    t.true(graph.size > minimum, `${graph.size} modules were found`);
    t.deepEqual(cyclicImports(graph), []);
  });
}

for (const [a, b, isCycle] of [
  ['agent/api/engine', 'agent/api/buildkit', true],
  ['agent/image', 'agent/image/trust', true],
  ['shared/model/service', 'shared/model/network', true],
  ['shared/project/steps', 'shared/project/compose', true],
  ['manager/model/volumes', 'manager/model/routes', true],
  ['cli/stack', 'cli/service', true],
  ['shared/io', 'shared/async', true],
  ['agent/api/engine', 'agent/api/engine/routes', false],
  ['agent/image', 'agent/image/io', false],
  ['agent/image', 'agent/image/peers', false],
] as const) {
  test(`mutual imports of ${a} and ${b} are ${isCycle ? 'rejected' : 'allowed'}`, (t) => {
    const files = new Map([
      [`${a}/one.ts`, [`${b}/two.ts`]],
      [`${b}/three.ts`, [`${a}/four.ts`]],
    ]);
    t.deepEqual(
      cyclicImports(moduleGraph(files, innerModuleOf)),
      isCycle ? [`${a} -> ${b}`, `${b} -> ${a}`] : [],
    );
  });
}
