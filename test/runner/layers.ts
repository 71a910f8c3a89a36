// Checks the rules of .dependency-cruiser.cjs, and that its parser has seen every import of every source file.
// dependency-cruiser does not support this version of TypeScript and uses swc, which could skip a file without an error.
import { spawnSync } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';

type Report = Readonly<{
  modules: readonly Readonly<{ source: string; dependencies: readonly { module: string }[] }>[];
  summary: Readonly<{
    violations: readonly Readonly<{ from: string; to: string; rule: { name: string } }>[];
  }>;
}>;

const ROOTS = ['shared', 'manager', 'agent', 'cli', 'web'];
const IMPORT =
  /(?:^(?:import|export|\}) [^;'"]*\bfrom |^\} from |^import |\bimport\()['"]([^'"]+)['"]/gm;

const args = [...ROOTS, '--config', '.dependency-cruiser.cjs', '--output-type', 'json'];
const { stdout, stderr } = spawnSync('depcruise', args, { encoding: 'utf8', maxBuffer: 1 << 30 });
if (!stdout) throw new Error(`depcruise has failed: ${stderr}`);
const { modules, summary } = JSON.parse(stdout) as Report;

const withoutScheme = (specifier: string) => specifier.replace(/^node:/, '');
const seen = new Map(
  modules.map(({ source, dependencies }) => [
    source,
    dependencies.map(({ module }) => withoutScheme(module)),
  ]),
);
const files = globSync(`{${ROOTS.join(',')}}/**/*.{ts,tsx}`);
const problems = [
  ...summary.violations.map(({ rule, from, to }) => `${rule.name}: ${from} imports ${to}`),
  ...files.flatMap((file) => {
    const imports = seen.get(file);
    if (imports === undefined) return `${file} was not read`;
    return [...readFileSync(file, 'utf8').matchAll(IMPORT)]
      .map(([, specifier = '']) => withoutScheme(specifier))
      .filter((specifier) => !imports.includes(specifier))
      .map((specifier) => `the import of ${specifier} in ${file} was not read`);
  }),
];
console.log(problems.join('\n') || `${files.length} files follow the layers`);
process.exitCode = problems.length > 0 ? 1 : 0;
