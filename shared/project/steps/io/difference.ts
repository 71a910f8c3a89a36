import { diffLines } from 'diff/lib/diff/line.js';
import { withoutOwner } from '../../../access/owned-images.ts';
import type { ServiceSpecJson } from '../../../docker/api/service-spec.ts';
import { maskedOptions, withoutCredentials } from '../../../model/volume/option-credentials.ts';
import { yamlText } from '../../compose/io/yaml.ts';
import { writableMeanings } from '../../compose/meaning.ts';
import { isTree, type Tree } from '../../compose/reader.ts';
import type { Stack } from '../../compose/stack.ts';
import { writeStack } from '../../compose/write-stack.ts';
import { type VariableUse, withoutValues } from '../hidden-values.ts';

export type DifferenceLine = Readonly<{ kind: 'added' | 'removed' | 'same' | 'gap'; text: string }>;

type Part = Readonly<{ kind: Exclude<DifferenceLine['kind'], 'gap'>; texts: string[] }>;

/** Number of unchanged context lines shown around each change. */
const CONTEXT = 3;
const GAP: DifferenceLine = { kind: 'gap', text: '' };

/** Returns a line diff of the Compose files for two versions of a stack. The result is empty if they are equal. */
export function differenceOf(
  before: Stack | undefined,
  after: Stack,
  stack: string,
  uses: readonly VariableUse[] = [],
): readonly DifferenceLine[] {
  const meaningOf = writableMeanings([...(before?.services ?? []), ...after.services], stack);
  const versionOf = (version: Stack | undefined) => ({
    specs: version?.services ?? [],
    write: (specs: readonly ServiceSpecJson[]) =>
      version ? writeStack(specs, stack, (id) => id, version.volumes, meaningOf) : {},
  });
  return lineDifference(withoutValues(versionOf(before), versionOf(after), uses));
}

/** Like `differenceOf`, for specs that the cluster has stored. `networks` has the names of the networks by id. */
export function specDifference(
  before: readonly ServiceSpecJson[],
  after: readonly ServiceSpecJson[],
  stack: string,
  networks: ReadonlyMap<string, string>,
  uses: readonly VariableUse[],
): readonly DifferenceLine[] {
  const meaningOf = writableMeanings([...before, ...after], stack);
  const write = (specs: readonly ServiceSpecJson[]): Tree => {
    if (specs.length === 0) return {};
    const file = writeStack(specs, stack, (id) => networks.get(id) ?? id, [], meaningOf);
    // Show the digests, because two releases can have different images with the same tag.
    const images = new Map(specs.map((one) => [one.Name, one.TaskTemplate.ContainerSpec?.Image]));
    const services = Object.entries(isTree(file.services) ? file.services : {}).map(
      ([key, one]) => {
        const image = images.get(`${stack}_${key}`) ?? images.get(key);
        return [key, isTree(one) && image ? { ...one, image } : one];
      },
    );
    return { ...file, services: Object.fromEntries(services) };
  };
  return lineDifference(withoutValues({ specs: before, write }, { specs: after, write }, uses));
}

function lineDifference(files: readonly [before: Tree, after: Tree]): readonly DifferenceLine[] {
  const [before = '', after = ''] = files.map((file) =>
    'services' in file ? yamlText(sorted(file)) : '',
  );
  if (before === after) return [];
  const parts = partsOf(linesOf(before), linesOf(after));
  const isVariable = blockDetector(/^[ -]*environment:$/);
  const isOption = blockDetector(/^ *(driver_opts|options):$/);
  const all = parts.flatMap(({ kind, texts }, at): readonly DifferenceLine[] => {
    const lines = texts.map((text): DifferenceLine => {
      const shown = isOption(text, kind)
        ? maskedOption(text)
        : text.replace(/(?<=^ *image: )\S+/, withoutOwner);
      // Without their values, the unchanged variables are no useful context.
      return isVariable(text, kind) && kind === 'same' ? GAP : { kind, text: shown };
    });
    if (kind !== 'same') return lines;
    const head = at === 0 ? 0 : CONTEXT;
    const tail = at === parts.length - 1 ? 0 : CONTEXT;
    if (lines.length <= head + tail + 1) return lines;
    return [...lines.slice(0, head), GAP, ...lines.slice(lines.length - tail)];
  });
  return all.filter((line, at) => line !== GAP || all[at - 1] !== GAP);
}

const linesOf = (text: string) => text.split('\n').slice(0, -1);

/** Returns the runs of removed, added and unchanged lines. */
function partsOf(before: readonly string[], after: readonly string[]): Part[] {
  // The time of `diffLines` grows with the square of the changed lines, so it gets only those that both versions have.
  const shared = (lines: readonly string[], others: ReadonlySet<string>) =>
    lines.flatMap((line) => (others.has(line) ? `${line}\n` : [])).join('');
  const unchanged = diffLines(shared(before, new Set(after)), shared(after, new Set(before)))
    .filter(({ added, removed }) => !added && !removed)
    .flatMap(({ value }) => linesOf(value));
  const parts: Part[] = [];
  const add = (kind: Part['kind'], text = '') => {
    if (parts.at(-1)?.kind !== kind) parts.push({ kind, texts: [] });
    parts.at(-1)?.texts.push(text);
  };
  let [old, next] = [0, 0];
  for (const line of [...unchanged, undefined]) {
    for (; before[old] !== line; old++) add('removed', before[old]);
    for (; after[next] !== line; next++) add('added', after[next]);
    if (line !== undefined) add('same', line);
    [old, next] = [old + 1, next + 1];
  }
  return parts;
}

/** Masks the credentials in a line with an option of a volume or log driver. */
function maskedOption(line: string): string {
  const [, key, value = ''] = /^(.*?): (.*)$/.exec(line) ?? [];
  if (key === undefined) return withoutCredentials(line);
  return `${key}: ${maskedOptions({ [key]: value })[key]}`;
}

/** Returns a function that is called with each line of a diff, and reports whether the line is nested below `key`. */
function blockDetector(key: RegExp): (line: string, kind: Part['kind']) => boolean {
  const [inBefore, inAfter] = [fileBlockDetector(key), fileBlockDetector(key)];
  return (line, kind) =>
    [kind !== 'added' && inBefore(line), kind !== 'removed' && inAfter(line)].includes(true);
}

function fileBlockDetector(key: RegExp): (line: string) => boolean {
  let keyDepth: number | undefined;
  return (line) => {
    const depth = line.search(/[^ -]/);
    if (keyDepth !== undefined && (depth < 0 || depth > keyDepth)) return true;
    keyDepth = key.test(line) ? depth : undefined;
    return false;
  };
}

/** Mappings with user-defined keys. Their order is not significant, and differs between a file and the cluster. */
const UNORDERED = ['labels', 'options', 'driver_opts', 'sysctls'];

const byName = ([a]: [string, unknown], [b]: [string, unknown]) => (a < b ? -1 : 1);

/** Sorts the services, networks and other unordered mappings, so that their order does not show in the diff. */
function sorted(file: Tree): Tree {
  const { services, ...others } = file;
  return Object.fromEntries(
    [['services', services] as const, ...Object.entries(others).sort(byName)].map(([part, all]) => [
      part,
      withSortedMaps(all, true),
    ]),
  );
}

function withSortedMaps(value: unknown, isUnordered: boolean): unknown {
  if (!isTree(value)) return value;
  const entries = Object.entries(value);
  return Object.fromEntries(
    (isUnordered ? entries.sort(byName) : entries).map(([key, each]) => [
      key,
      withSortedMaps(each, UNORDERED.includes(key)),
    ]),
  );
}
