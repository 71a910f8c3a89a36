// Creates and edits a service that belongs to no stack. Its Compose file is generated, and is not stored.

import type { NetworkJson, VolumeJson } from '../../shared/docker/api/engine.ts';
import type { ServiceJson } from '../../shared/docker/api/swarm.ts';
import { ShoalError } from '../../shared/errors.ts';
import { type Note, noteText, refusalsIn } from '../../shared/project/compose/check.ts';
import { parseYaml, yamlText } from '../../shared/project/compose/io/yaml.ts';
import { loadCompose } from '../../shared/project/compose/load.ts';
import { writableMeanings } from '../../shared/project/compose/meaning.ts';
import { errorAt, type Node, nodeOf } from '../../shared/project/compose/node.ts';
import { isTree } from '../../shared/project/compose/reader.ts';
import { readStack, type Stack } from '../../shared/project/compose/stack.ts';
import { writeStack } from '../../shared/project/compose/write-stack.ts';
import { mergedEdit } from '../../shared/project/edit/merge-edit.ts';
import type { Finding } from '../../shared/project/plan/findings.ts';
import { readServicePlan } from '../../shared/project/preview/read-plan.ts';
import { applyStep } from '../../shared/project/steps/apply.ts';
import { checkSteps } from '../../shared/project/steps/check-steps.ts';
import { type DifferenceLine, differenceOf } from '../../shared/project/steps/io/difference.ts';
import { type Step, stepsBetween } from '../../shared/project/steps/steps.ts';
import { clusterVolumesIn } from '../../shared/project/steps/volume-steps.ts';
import { cluster, get } from './api.ts';
import { refresh } from './feeds.ts';

export type Original = Readonly<{
  /** The Compose file of the running service, or empty for a new service. */
  text: string;
  networks: ReadonlySet<string>;
}>;

/** A service without a stack is always written and read with this meaning. */
const meaningOf = writableMeanings([], '');

/** Generates the Compose file that describes a running service. `service` is empty for a new one. */
export async function loadOriginal(service: string): Promise<Original> {
  const networks = await get<NetworkJson[]>('networks');
  const names = new Map(networks.map(({ Id, Name }) => [Id, Name]));
  if (service === '') return { text: '', networks: new Set(names.values()) };
  const { Spec } = await get<ServiceJson>(`services/${encodeURIComponent(service)}`);
  const volumes = clusterVolumesIn((await get<{ Volumes: VolumeJson[] }>('volumes')).Volumes);
  const file = writeStack([Spec], '', (id) => names.get(id) ?? id, volumes);
  return { text: yamlText(file), networks: new Set(names.values()) };
}

export type Plan = Readonly<{
  steps: readonly Step[];
  findings: readonly Finding[];
  notes: readonly string[];
  difference: readonly DifferenceLine[];
}>;

/** Plans the changes for an edited Compose file. Throws an Error that names the invalid line. */
export function planText(original: Original, text: string): Promise<Plan> {
  return planOver(original, parseYaml(text));
}

/** Plans the creation of a service from the Compose tree that the new-service form produces. */
export function planTree(original: Original, tree: unknown): Promise<Plan> {
  return planOver({ ...original, text: '' }, nodeOf(tree, { file: '', line: 1, directory: '' }));
}

async function planOver({ text, networks }: Original, file: Node): Promise<Plan> {
  const before = text === '' ? undefined : read(parseYaml(text)).stack;
  const { stack, notes } = read(file);
  return {
    steps: stepsBetween(before, stack, networks, mergedEdit),
    findings: await readServicePlan(cluster, {
      before: before?.services ?? [],
      after: stack.services,
      networks: new Map(),
    }),
    notes: notes.map(noteText),
    difference: differenceOf(before, stack, ''),
  };
}

function read(file: Node): Readonly<{ stack: Stack; notes: readonly Note[] }> {
  const { tree, notes, placeOf, reading } = loadCompose([file], {
    variables: {},
    profiles: [],
    files: { parse: refuse, text: refuse },
    meaningOf,
    unset: (variable, location) => {
      throw errorAt(
        location,
        `variable ${variable} is not set, because only stacks have variables: replace it with a value, or use $$ for a literal dollar sign`,
      );
    },
  });
  const refusals = refusalsIn(notes);
  if (refusals.length > 0) throw new ShoalError('invalid-argument', refusals.join('\n'));
  const services = isTree(tree.services) ? Object.entries(tree.services) : [];
  const builds = services
    .filter(([, service]) => isTree(service) && service.build !== undefined)
    .map(([service]): Note => {
      const path = `services.${service}.build`;
      return {
        place: placeOf(path),
        path,
        text: 'is ignored in the dashboard: use "shoal deploy"',
      };
    });
  return { stack: reading(() => readStack(tree, '', meaningOf)), notes: [...notes, ...builds] };
}

function refuse(path: string): never {
  throw new Error(`${path}: only stacks can have other files: put the content inline`);
}

/** Checks all steps of a plan, and then applies them in order. Calls `onStep` before each one. */
export async function applyPlan(plan: Plan, onStep: (step: Step) => void): Promise<void> {
  const { steps } = plan;
  const refusals = await checkSteps(cluster, steps);
  if (refusals.length > 0)
    throw new Error(refusals.map(({ step, message }) => `${step.name}: ${message}`).join('\n'));
  try {
    for (const step of steps) {
      onStep(step);
      await applyStep(cluster, step, true);
    }
  } finally {
    refresh();
  }
}
