import { existsSync, globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const ROOT = fileURLToPath(new URL('../..', import.meta.url));

const OTHER_KINDS = /\.(real|sim)\.test\.ts$|^test\/(e2e|differential)\//;
const IO_IMPORT =
  /^import (?!type )[^;]*'(node:(child_process|dgram|fs|fs\/promises|http|http2|https|net|tls|worker_threads)|playwright-core)'/m;
/** A hook would apply to the tests of every file in the batch. */
const HOOK = /\btest\.(serial\.)?(before|after)/;
/** A batch loads its files with require(). */
const TOP_LEVEL_AWAIT = /^(const .* = )?await /m;
const RELATIVE_IMPORT = /(?<=\bfrom ')\.{1,2}\/[^']+/g;

/**
 * Returns the unit test files, relative to the project's root. A unit test file has no hooks or top-level await,
 * and neither it nor its helpers in `test/` import a module for files, sockets or processes.
 */
export function unitTestFiles(): string[] {
  const verdicts = new Map<string, boolean>();
  const isSelfContained = (file: string): boolean => {
    if (!file.startsWith('test/') || !existsSync(join(ROOT, file))) return true;
    const known = verdicts.get(file);
    if (known !== undefined) return known;
    const source = readFileSync(join(ROOT, file), 'utf8');
    const imports = source.match(RELATIVE_IMPORT) ?? [];
    const verdict =
      ![IO_IMPORT, HOOK, TOP_LEVEL_AWAIT].some((pattern) => pattern.test(source)) &&
      imports.every((path) => isSelfContained(join(dirname(file), path)));
    verdicts.set(file, verdict);
    return verdict;
  };
  return globSync('test/**/*.test.ts', { cwd: ROOT })
    .filter((file) => !OTHER_KINDS.test(file) && isSelfContained(file))
    .sort();
}
