// Selects the test files that a change can affect. When in doubt, a file is selected.
import { dirname, join } from 'node:path';

/** Returns the text of a file, or undefined if the file does not exist. Paths are relative to the project's root. */
export type ReadSource = (file: string) => string | undefined;

/** Files that every test depends on. */
const GLOBAL =
  /^(package(-lock)?\.json|test\/(run\.sh|runner\/|unit\/|support\/(tally|docker-clients)\.ts))|(^|\/)ava\.config\.js$/;
/** Node removes these statements, so only the type check depends on them. */
const TYPE_IMPORT = /^(import|export) type [^;=]*\bfrom '[^']+';/gm;
/** The entry file of a worker or a child process, which counts as an import. */
const PROGRAM_URL = /'([^'\n]+\.ts)',\s*import\.meta\.url/g;
/** A use of a module's own location, other than to load packages. */
const OWN_LOCATION = /(?<!createRequire\()import\.meta/;
const RELATIVE_PATH = /'(\.{1,2}\/[^'\n]+)'/g;
/** Test code that can start a program, or use a path in the project that it does not import. */
const REACHES_PROJECT =
  /'node:(child_process|module|worker_threads)'|process\.cwd\(\)|\bglob(Sync)?\(|\b(readFile|readdir)(Sync)?\(\s*['`]\w/;

type Module = Readonly<{
  imports: readonly string[];
  /** Whether the module can depend on files that the import graph does not show. */
  isOpaque: boolean;
  mentionsMarkdown: boolean;
}>;

/**
 * Returns the `tests` that import a changed file, directly or indirectly. A test that starts programs or reads the
 * project's files is selected for every change, except for changes to other tests and to documents that it cannot read.
 */
export function affectedTests(
  tests: readonly string[],
  changed: readonly string[],
  read: ReadSource,
): string[] {
  if (changed.some((file) => GLOBAL.test(file))) return [...tests];
  const isDocument = (file: string) => file.endsWith('.md');
  const hasDocuments = changed.some(isDocument);
  const hasSources = changed.some((file) => !isDocument(file) && !file.endsWith('.test.ts'));

  const modules = new Map<string, Module>();
  const moduleOf = (file: string): Module => {
    const module =
      modules.get(file) ?? parseModule(file, /\.[mc]?[jt]s$/.test(file) ? read(file) : '');
    modules.set(file, module);
    return module;
  };
  return tests.filter((test) => {
    const files = new Set([test]);
    // Iterating over a set also visits the elements that are added meanwhile.
    for (const file of files) for (const other of moduleOf(file).imports) files.add(other);
    if (changed.some((file) => files.has(file))) return true;
    const used = [...files].map(moduleOf);
    if (!used.some(({ isOpaque }) => isOpaque)) return false;
    return hasSources || (hasDocuments && used.some(({ mentionsMarkdown }) => mentionsMarkdown));
  });
}

function parseModule(file: string, text = ''): Module {
  const source = text.replace(TYPE_IMPORT, '');
  const paths = [...source.matchAll(RELATIVE_PATH), ...source.matchAll(PROGRAM_URL)];
  return {
    imports: paths.map(([, path = '']) => join(dirname(file), path)),
    isOpaque:
      OWN_LOCATION.test(source.replace(PROGRAM_URL, '')) ||
      (file.startsWith('test/') && REACHES_PROJECT.test(source)),
    mentionsMarkdown: /^(test|docs)\//.test(file) && /\.md['`]/.test(source),
  };
}
