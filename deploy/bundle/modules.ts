// Compiles each module of a program to its own script, which is loaded when one of its exports is first read.
import { readFile } from 'node:fs/promises';
import { isBuiltin } from 'node:module';
import { basename, join, relative, sep } from 'node:path';
import { build, type Plugin } from 'esbuild';
import { type Compiled, isExternal, scriptOptions, toAscii } from './compile.ts';
import { PART_PREFIX } from './format.ts';

/** The directory of the generated code. */
export const GENERATED = 'shared/gen/';

/** Stands for all exports, which a namespace import and a dynamic import can read. */
const ALL = '*';
/** The namespace of the entry points that export only the used names of a module. */
const USED = 'used-exports';

/** Matches esbuild's output for an import of names. The code accesses the variable only as `import_x.name`. */
const NAMED_IMPORT = /^var (import_[\w$]+) = ((?:__toESM\()?require\("([^"]+)"\).*);$/gm;
const IMPORTED_NAME = /\b(import_[\w$]+)\.([\w$]+)/g;
const REQUIRE = /\brequire\("([^"]+)"\)/g;
/** Matches the flag with which esbuild takes a CommonJS module's exports for its default export, as Node does. */
const NODE_INTEROP = new RegExp(`(__toESM\\(require\\("${PART_PREFIX}[^"]+"\\)), 1\\)`, 'g');

/** A module would never run if nothing reads its exports. */
const REJECT_BARE_IMPORTS: Plugin = {
  name: 'reject-bare-imports',
  setup(bundler) {
    bundler.onLoad({ filter: /\.ts$/, namespace: 'file' }, async ({ path }) => {
      if (/^import '/m.test(await readFile(path, 'utf8')))
        throw new Error(`${path}: an import for side effects cannot be bundled: call a function`);
      return undefined;
    });
  },
};

/**
 * Returns the scripts by name, starting with `program`. A name is the path of a source file or the specifier of an npm
 * package, whose files share a script. Exports that no other script uses are omitted.
 */
export async function compileModules(
  root: string,
  program: string,
  urls: Plugin,
): Promise<Map<string, Compiled>> {
  const scripts = new Map<string, Compiled>();
  const used = new Map([[program, new Set([ALL])]]);
  // A module is compiled again if more of its exports turn out to be used.
  const pending = new Set([program]);
  while (pending.size > 0) {
    // Many modules import the large scripts. Those are compiled last, so that most of their used exports are known.
    const small = [...pending].filter(
      (name) => name.endsWith('.ts') && !name.startsWith(GENERATED),
    );
    const names = small.length > 0 ? small : [...pending];
    for (const name of names) pending.delete(name);
    for (const [name, { source, sourceMap }] of await compileEach(root, names, used, urls)) {
      scripts.set(name, { source: toAscii(withLazyImports(source)), sourceMap });
      for (const [specifier, exported] of importsOf(source)) {
        if (!specifier.startsWith(PART_PREFIX)) continue;
        const other = specifier.slice(PART_PREFIX.length);
        const exports = used.get(other) ?? new Set();
        if (exports.has(ALL) || exports.has(exported)) continue;
        used.set(other, exports.add(exported));
        pending.add(other);
      }
    }
  }
  return scripts;
}

async function compileEach(
  root: string,
  names: readonly string[],
  used: ReadonlyMap<string, ReadonlySet<string>>,
  urls: Plugin,
): Promise<[string, Compiled][]> {
  const { outputFiles } = await build({
    ...scriptOptions(root, 'require, __programUrl, __lazily, module, exports'),
    // The client package runs on the user's Node.
    target: 'node22',
    entryPoints: names.map((name, index) => ({
      in: used.get(name)?.has(ALL) ? specifierOf(name) : `${USED}:${name}`,
      out: `part-${index}`,
    })),
    outdir: '.',
    plugins: [REJECT_BARE_IMPORTS, separateModules(root, used), urls],
  });
  const outputs = new Map(outputFiles.map(({ path, text }) => [basename(path), text]));
  return names.map((name, index) => [
    name,
    {
      source: outputs.get(`part-${index}.js`) ?? '',
      sourceMap: outputs.get(`part-${index}.js.map`) ?? '',
    },
  ]);
}

function specifierOf(name: string): string {
  return name.endsWith('.ts') ? `./${name}` : name;
}

/** Turns the imports of a source file into references to other parts, and provides the entry points in `USED`. */
function separateModules(root: string, used: ReadonlyMap<string, ReadonlySet<string>>): Plugin {
  return {
    name: 'separate-modules',
    setup(bundler) {
      bundler.onResolve({ filter: new RegExp(`^${USED}:`) }, ({ path }) => ({
        path: path.slice(USED.length + 1),
        namespace: USED,
      }));
      bundler.onLoad({ filter: /./, namespace: USED }, ({ path }) => ({
        contents: `export { ${[...(used.get(path) ?? [])].sort()} } from '${specifierOf(path)}';`,
        resolveDir: root,
      }));
      bundler.onResolve({ filter: /./, namespace: 'file' }, ({ path, importer, resolveDir }) => {
        if (!importer.endsWith('.ts') || isBuiltin(path) || isExternal(path)) return undefined;
        const name = path.startsWith('.')
          ? relative(root, join(resolveDir, path)).replaceAll(sep, '/')
          : path;
        return { path: `${PART_PREFIX}${name}`, external: true };
      });
    },
  };
}

/** Yields the specifier and the exported name of everything that a script reads from other modules. */
function* importsOf(source: string): Generator<readonly [string, string]> {
  const specifiers = new Map(
    [...source.matchAll(NAMED_IMPORT)].map(([, variable, , specifier]) => [variable, specifier]),
  );
  for (const [, variable, name = ''] of source.matchAll(IMPORTED_NAME)) {
    const specifier = specifiers.get(variable);
    if (specifier !== undefined) yield [specifier, name];
  }
  for (const [, specifier = ''] of source.replace(NAMED_IMPORT, '').matchAll(REQUIRE))
    yield [specifier, ALL];
}

/** Defers the imports of names. Every line keeps its number, so the source map stays valid. */
function withLazyImports(source: string): string {
  return source.replace(NODE_INTEROP, '$1)').replace(NAMED_IMPORT, 'var $1 = __lazily(() => $2);');
}
