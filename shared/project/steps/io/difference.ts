import { diffLines } from 'diff/lib/diff/line.js';
import type { ServiceSpecJson } from '../../../docker/api/service-spec.ts';
import { yamlText } from '../../compose/io/yaml.ts';
import { writableMeanings } from '../../compose/meaning.ts';
import { isTree, type Tree } from '../../compose/reader.ts';
import type { Stack } from '../../compose/stack.ts';
import { writeStack } from '../../compose/write-stack.ts';
import { type FileVariables, withoutValues } from '../hidden-values.ts';

export type DifferenceLine = Readonly<{ kind: 'added' | 'removed' | 'same' | 'gap'; text: string }>;

/** Number of unchanged context lines shown around each change. */
const CONTEXT = 3;
const GAP: DifferenceLine = { kind: 'gap', text: '' };

/** Returns a line diff of the Compose files for two versions of a stack. The result is empty if they are equal. */
export function differenceOf(
  before: Stack | undefined,
  after: Stack,
  stack: string,
  variables?: FileVariables,
): readonly DifferenceLine[] {
  const meaningOf = writableMeanings([...(before?.services ?? []), ...after.services], stack);
  const [old, next] = withoutValues(before?.services ?? [], after.services, variables);
  const stackYaml = (specs: readonly ServiceSpecJson[], { volumes }: Stack) =>
    yamlText(sorted(writeStack(specs, stack, (id) => id, volumes, meaningOf)));
  return lineDifference(before ? stackYaml(old, before) : '', stackYaml(next, after));
}

/** Like `differenceOf`, for specs that the cluster has stored. `networks` has the names of the networks by id. */
export function specDifference(
  before: readonly ServiceSpecJson[],
  after: readonly ServiceSpecJson[],
  stack: string,
  networks: ReadonlyMap<string, string>,
): readonly DifferenceLine[] {
  const meaningOf = writableMeanings([...before, ...after], stack);
  const stackYaml = (specs: readonly ServiceSpecJson[]) => {
    if (specs.length === 0) return '';
    const file = writeStack(specs, stack, (id) => networks.get(id) ?? id, [], meaningOf);
    // Show the digests, because two releases can have different images with the same tag.
    const images = new Map(specs.map((one) => [one.Name, one.TaskTemplate.ContainerSpec?.Image]));
    const services = Object.entries(isTree(file.services) ? file.services : {}).map(
      ([key, one]) => {
        const image = images.get(`${stack}_${key}`) ?? images.get(key);
        return [key, isTree(one) && image ? { ...one, image } : one];
      },
    );
    return yamlText(sorted({ ...file, services: Object.fromEntries(services) }));
  };
  const [old, next] = withoutValues(before, after);
  return lineDifference(stackYaml(old), stackYaml(next));
}

function lineDifference(before: string, after: string): readonly DifferenceLine[] {
  const parts = diffLines(before, after);
  if (!parts.some(({ added, removed }) => added || removed)) return [];
  const [inBefore, inAfter] = [variableDetector(), variableDetector()];
  const all = parts.flatMap((part, at): readonly DifferenceLine[] => {
    const kind = part.added ? 'added' : part.removed ? 'removed' : 'same';
    const isVariable = (text: string) =>
      [kind !== 'added' && inBefore(text), kind !== 'removed' && inAfter(text)].includes(true);
    const lines = part.value
      .replace(/\n$/, '')
      .split('\n')
      // Without their values, the unchanged variables are no useful context.
      .map((text): DifferenceLine => (isVariable(text) && kind === 'same' ? GAP : { kind, text }));
    if (kind !== 'same') return lines;
    const head = at === 0 ? 0 : CONTEXT;
    const tail = at === parts.length - 1 ? 0 : CONTEXT;
    if (lines.length <= head + tail + 1) return lines;
    return [...lines.slice(0, head), GAP, ...lines.slice(lines.length - tail)];
  });
  return all.filter((line, at) => line !== GAP || all[at - 1] !== GAP);
}

/** Returns a function that is called with each line of a file, and reports whether the line is part of an `environment`. */
function variableDetector(): (line: string) => boolean {
  let keyDepth: number | undefined;
  return (line) => {
    const depth = line.search(/[^ -]/);
    if (keyDepth !== undefined && (depth < 0 || depth > keyDepth)) return true;
    keyDepth = /^[ -]*environment:$/.test(line) ? depth : undefined;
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
