import { applyStep, ofStack } from '../../shared/compose/apply.ts';
import type { Note } from '../../shared/compose/check.ts';
import { checkSteps, clusterFeatures } from '../../shared/compose/check-steps.ts';
import { type DifferenceLine, differenceOf } from '../../shared/compose/io/difference.ts';
import { parseYaml, yamlText } from '../../shared/compose/io/yaml.ts';
import { loadCompose } from '../../shared/compose/load.ts';
import {
  LIFECYCLE_GATE,
  type MeaningOf,
  withoutLifecycle,
  writableMeanings,
} from '../../shared/compose/meaning.ts';
import { errorAt, type Node, nodeOf } from '../../shared/compose/node.ts';
import { planOf, recordingMeaning, type Step } from '../../shared/compose/plan.ts';
import { clusterVolumesIn, planVolumes, withVolumes } from '../../shared/compose/plan-volumes.ts';
import { isTree, PlaceError } from '../../shared/compose/reader.ts';
import { changesService, stackPath, submitRelease } from '../../shared/compose/release.ts';
import { type Need, readStack, type Stack, type StackFile } from '../../shared/compose/stack.ts';
import { withVolumePolicy } from '../../shared/compose/volume-policy.ts';
import { writeStack } from '../../shared/compose/write-stack.ts';
import type { ClusterVolumeBody } from '../../shared/docker/api/cluster-volume.ts';
import type { NetworkJson, VolumeJson } from '../../shared/docker/api/engine.ts';
import type { ReleaseJson } from '../../shared/docker/api/release.ts';
import type { FileJson, ServiceJson } from '../../shared/docker/api/swarm.ts';
import { cluster, get } from './api.ts';
import { refresh } from './feeds.ts';

const START_POLL_MS = 200;
/** Maximum number of times that the editor checks whether its release has started. */
const MAX_START_POLLS = 50;

/** The object being edited: either a stack, or a single service that belongs to no stack. */
export type Subject = Readonly<{ stack: string; service: string }>;

export type Original = Readonly<{
  /** The Compose file of the running services, or empty if nothing is deployed yet. */
  text: string;
  networks: ReadonlySet<string>;
  /** The existing secrets and configs, as `secret NAME` or `config NAME`. */
  files: ReadonlySet<string>;
  volumes?: readonly ClusterVolumeBody[];
  /** The meanings with which `text` was written. */
  meaningOf?: MeaningOf;
}>;

/** Generates the Compose file that describes the running services. */
export async function loadOriginal({ stack, service }: Subject): Promise<Original> {
  const networks = await get<NetworkJson[]>('networks');
  const names = new Map(networks.map(({ Id, Name }) => [Id, Name]));
  const services = service
    ? [await get<ServiceJson>(`services/${encodeURIComponent(service)}`)]
    : stack
      ? await get<ServiceJson[]>(`services?${ofStack(stack)}`)
      : [];
  const specs = services.map(({ Spec }) => Spec);
  const volumes = clusterVolumesIn((await get<{ Volumes: VolumeJson[] }>('volumes')).Volumes);
  const file = writeStack(specs, stack, (id) => names.get(id) ?? id, volumes);
  const files = await Promise.all(
    (['secret', 'config'] as const).map(async (kind) => {
      const value = await get<FileJson[]>(`${kind}s`);
      return value.map(({ Spec }) => `${kind} ${Spec.Name}`);
    }),
  );
  return {
    text: specs.length === 0 ? '' : yamlText(file),
    networks: new Set(names.values()),
    files: new Set(files.flat()),
    volumes,
    meaningOf: writableMeanings(specs, stack),
  };
}

export type Plan = Readonly<{
  steps: readonly Step[];
  needs: readonly Need[];
  notes: readonly Note[];
  difference: readonly DifferenceLine[];
}>;

/** Plans the changes for an edited Compose file. Throws an Error that names the invalid line. */
export function planText(subject: Subject, original: Original, text: string): Plan {
  return planOver(subject.stack, original, parseYaml(text));
}

/** Plans the creation of a service from the Compose tree that the new-service form produces. */
export function planTree(original: Original, tree: unknown): Plan {
  return planOver(
    '',
    { ...original, text: '' },
    nodeOf(tree, { file: '', line: 1, directory: '' }),
  );
}

function planOver(stack: string, original: Original, file: Node): Plan {
  const { text, meaningOf } = original;
  const before = text === '' ? undefined : read(parseYaml(text), stack, meaningOf).stack;
  const after = read(file, stack, meaningOf);
  const files = after.stack.files
    .filter(({ kind, name }) => !original.files.has(`${kind} ${name}`))
    .map((each) => fileStep(each, after.reading));
  const existing = original.volumes ?? [];
  const volumes = planVolumes(after.stack.volumes, existing);
  const volumeNotes = volumes.notes.map((text) => ({ place: file.place, path: 'volumes', text }));
  // Both versions are read with the same meaning, so only the user's edits take effect. An existing service keeps
  // its recorded meaning, which refers to the user's own Compose file.
  const steps = planOf(before, after.stack, original.networks).map((step) =>
    step.kind === 'create' && stack !== '' ? recordingMeaning(step, 'compose') : step,
  );
  return {
    steps: [...files, ...volumes.steps, ...steps],
    needs: after.stack.needs,
    notes: [...after.notes, ...volumeNotes],
    difference: differenceOf(...withVolumes(before, after.stack, existing), stack),
  };
}

type Reading = <T>(read: () => T) => T;

function read(
  file: Node,
  name: string,
  meaningOf: MeaningOf | undefined,
): { stack: Stack; notes: readonly Note[]; reading: Reading } {
  const { tree, notes, placeOf, reading } = loadCompose([file], {
    variables: {},
    profiles: [],
    files: NO_FILES,
    ...(meaningOf && { meaningOf }),
    unset: (variable, location) => {
      throw errorAt(
        location,
        `variable ${variable} is not set in the dashboard: replace it with a value, or add a default with \${${variable}:-value}`,
      );
    },
  });
  const services = isTree(tree.services) ? Object.entries(tree.services) : [];
  const builds = services
    .filter(([, service]) => isTree(service) && service.build !== undefined)
    .map(([service]): Note => {
      const path = `services.${service}.build`;
      return {
        place: placeOf(path),
        path,
        text: 'is ignored in the dashboard: use "shoal stack deploy"',
      };
    });
  return {
    stack: reading(() => readStack(tree, name, meaningOf)),
    notes: [...notes, ...builds],
    reading,
  };
}

const refuse = (path: string): never => {
  throw new Error(
    `${path}: the dashboard cannot read files: use "shoal stack deploy", or put the content inline`,
  );
};
const NO_FILES = { parse: refuse, text: refuse };

/** Returns the step that creates a secret or config. The content must be inline in the Compose file. */
function fileStep(
  { kind, name, labels, template, source, driver }: StackFile,
  reading: Reading,
): Step {
  if (source.kind !== 'content') {
    reading(() => {
      throw new PlaceError(
        source.path,
        `the dashboard cannot read files: use "content" instead of "${source.kind}", or use "shoal stack deploy"`,
      );
    });
  }
  const bytes = new TextEncoder().encode(source.text);
  const Data = btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
  const file = {
    Name: name,
    Labels: labels,
    Data,
    ...(driver && { Driver: driver }),
    ...(template && { Templating: { Name: template } }),
  };
  return { kind: `create-${kind}`, name, file };
}

/**
 * Checks all steps of a plan, then applies them in order, and calls `onUpdate` before each one. The changes of a stack's
 * services are submitted as a release if the cluster supports that. Reports whether a release was recorded.
 */
export async function deploy(
  stack: string,
  { steps: planned, needs }: Plan,
  onUpdate: (step: Step) => void,
): Promise<boolean> {
  const features = await clusterFeatures(cluster);
  const steps = planned.map((step) => {
    if (step.kind !== 'create') return step;
    const spec = features.has(LIFECYCLE_GATE) ? step.spec : withoutLifecycle(step.spec);
    return { ...step, spec: withVolumePolicy(spec, features) };
  });
  const refusals = await checkSteps(cluster, steps);
  if (refusals.length > 0)
    throw new Error(refusals.map(({ step, message }) => `${step.name}: ${message}`).join('\n'));
  const released =
    stack !== '' && features.has('stack-releases') ? steps.filter(changesService) : [];
  try {
    for (const step of steps.filter((each) => !released.includes(each))) {
      onUpdate(step);
      await applyStep(cluster, step, true);
    }
    if (released[0] === undefined) return false;
    onUpdate(released[0]);
    const { Release } = await submitRelease(cluster, stack, { steps, services: [], needs });
    if (Release !== undefined) await untilStarted(Release);
    return Release !== undefined;
  } finally {
    refresh();
  }
}

/** Waits for the first change of a release, and throws if it fails before. A stack without services has no page to show that. */
async function untilStarted(first: ReleaseJson): Promise<void> {
  let release = first;
  for (let polls = 0; polls < MAX_START_POLLS; polls++) {
    if (release.Services.some(({ Applied }) => Applied > 0)) return;
    if (release.State === 'failed') throw new Error(release.Message);
    if (release.State !== 'deploying') return;
    await new Promise((resolve) => setTimeout(resolve, START_POLL_MS));
    release = await cluster.get(`${stackPath(first.Stack)}/releases/${first.Number}`);
  }
}
