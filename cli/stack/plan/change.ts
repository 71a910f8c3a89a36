import type { ClusterVolumeBody } from '../../../shared/docker/api/cluster-volume.ts';
import type { NetworkJson, VolumeJson } from '../../../shared/docker/api/engine.ts';
import type { ReleaseJson, StackSourceJson } from '../../../shared/docker/api/release.ts';
import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { refusalsIn } from '../../../shared/project/compose/check.ts';
import { loadCompose } from '../../../shared/project/compose/load.ts';
import { deployedMeanings } from '../../../shared/project/compose/meaning.ts';
import { nodeOf } from '../../../shared/project/compose/node.ts';
import { mountPathOf } from '../../../shared/project/compose/paths.ts';
import { type Need, readStack, type Stack } from '../../../shared/project/compose/stack.ts';
import { writeStack } from '../../../shared/project/compose/write-stack.ts';
import { captureSource } from '../../../shared/project/edit/capture.ts';
import { releaseVariables } from '../../../shared/project/edit/io/compare-specs.ts';
import { variableUses } from '../../../shared/project/edit/variable-uses.ts';
import { pauseFindings } from '../../../shared/project/plan/history.ts';
import { type BindPlan, planBinds } from '../../../shared/project/resolve/bind-conflicts.ts';
import type { StorageChange } from '../../../shared/project/resolve/binds.ts';
import { desiredFiles, withFileVersions } from '../../../shared/project/resolve/desired-files.ts';
import { networkDifferences } from '../../../shared/project/resolve/existing-networks.ts';
import { hostPathNotes } from '../../../shared/project/resolve/host-path-notes.ts';
import { heldImagesOf } from '../../../shared/project/resolve/image-choice.ts';
import { withKeptCommit } from '../../../shared/project/resolve/kept-commit.ts';
import { withLiveSettings } from '../../../shared/project/resolve/live-settings.ts';
import type { ReplicationSteps } from '../../../shared/project/resolve/replication.ts';
import { skippedInputsOf, skippedLinksOf } from '../../../shared/project/resolve/skipped-inputs.ts';
import { volumeDriverRefusals } from '../../../shared/project/resolve/volume-drivers.ts';
import { type DifferenceLine, differenceOf } from '../../../shared/project/steps/io/difference.ts';
import { changesService } from '../../../shared/project/steps/release.ts';
import {
  recordingBuild,
  recordingMeaning,
  type Step,
  startsTasks,
  stepsBetween,
} from '../../../shared/project/steps/steps.ts';
import {
  clusterVolumesIn,
  volumeSteps,
  withVolumes,
} from '../../../shared/project/steps/volume-steps.ts';
import { generationFindings } from '../../../shared/project/values/findings.ts';
import { type SkippedInput, unappliedRefusals } from '../../../shared/project/verdict/inputs.ts';
import { printable } from '../../../shared/text/text.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { bytesIn } from '../../files/io/input-file.ts';
import { formerStackFindings, servicesIn } from '../../project/stack-name.ts';
import { releasesOf } from '../history.ts';
import type { ComposeBuild } from '../load/builds.ts';
import type { LoadedStack } from '../load/load.ts';
import type { HeldChange } from '../load/meanings.ts';
import { fileSteps, type OutdatedFiles, shipmentSteps } from './file-steps.ts';
import { filesOf, type PlanInput, transitionOf } from './findings.ts';
import { uncheckedImages, withLiveImages, withWantedImages } from './images.ts';
import { type Notes, notesOf } from './notes.ts';
import { readRerunStates, rerunSteps, withRestarts } from './rerun-steps.ts';

/** Everything that a deployment would change. */
export type StackChange = Readonly<{
  stack: string;
  /** Whether the stack has no services yet. */
  isNew: boolean;
  /** The stack's newest release. It is read only for a change that will be deployed. */
  newest: ReleaseJson | undefined;
  /** The files and variables to store with the release. They are captured only for a change that will be deployed. */
  source: StackSourceJson | undefined;
  steps: readonly Step[];
  /** The volumes that become replicated or local before the services change. */
  conversions: ReplicationSteps['conversions'];
  needs: readonly Need[];
  skipped: readonly SkippedInput[];
  /** A message with the remedy for each requested setting that cannot be applied. */
  refusals: readonly string[];
  /** The variables that the files use without a value and without a default. */
  unsetVariables: readonly string[];
  /** The variables of `x-generate` whose first value comes from the shell or an env file. */
  adoptedVariables: readonly string[];
  planInput: PlanInput;
  /** Computes the changed lines of the stack's Compose file, which only `stack diff` shows. */
  difference(): readonly DifferenceLine[];
  /** Names of all services in the Compose file. */
  services: readonly string[];
  /** The specs that those services have after the deployment. */
  specs: readonly ServiceSpecJson[];
  /** Names of the services that belong to the stack but are not in the Compose file. */
  others: readonly string[];
  /** Whether the deployment removes all services that are not in the files. */
  prunes: boolean;
  /** The specs of those services that the deployment does not prune. */
  leftOver: readonly ServiceSpecJson[];
  /** Names of the cluster volumes that the file declares as its own, although another stack has created them. */
  foreignVolumes: readonly string[];
  /** Names of the cluster volumes that the file declares as its own. */
  ownVolumes: readonly string[];
  builds: readonly ComposeBuild[];
  held: readonly HeldChange[];
  storage: StorageChange;
  binds: BindPlan;
  outdated: readonly OutdatedFiles[];
}> &
  Notes;

/**
 * Compares a loaded stack with the cluster. Before the builds it writes nothing, not even a label. With `hidesVariables`,
 * `difference` also hides the variables of the Compose files outside of `environment`, which requires further requests. Without
 * `rerunsAlone`, unchanged services run again only if another service changes.
 */
export async function stackChange(
  engine: Engine,
  loaded: LoadedStack,
  { hidesVariables = false, rerunsAlone = true } = {},
): Promise<StackChange> {
  const { stack, prune, source, project, specs, wanted, replication, isBuilt } = loaded;
  const { meaningOf, held } = loaded.meanings;
  const { storage } = wanted;
  const desired = desiredFiles(wanted, project, bytesIn);
  // These reads are independent, and each takes a round trip.
  const [networks, files, shipped, liveVolumes, states, releases, elsewhere] = await Promise.all([
    engine.get<NetworkJson[]>('/networks'),
    fileSteps(engine, desired, specs, isBuilt),
    shipmentSteps(engine, stack, storage.shipments),
    wanted.volumes.length > 0 ? clusterVolumes(engine) : [],
    readRerunStates(engine, wanted, specs),
    isBuilt ? releasesOf(engine, stack) : [],
    specs.length === 0 ? formerStackFindings(servicesIn(engine), source, stack) : [],
  ]);
  const networkNames = new Map(networks.map(({ Id, Name }) => [Id, Name]));
  const before = withLiveImages(stackOf(specs, stack, networkNames), specs);
  const renamed = withFileVersions(wanted, files.names);
  const newest = withLiveSettings(withWantedImages(renamed, wanted.images), specs);
  const after = withKeptCommit(newest, before, loaded.commit);
  const inFile = new Set(after.services.map(({ Name }) => Name));
  const others = specs.map(({ Name }) => Name).filter((name) => !inFile.has(name));
  const kept =
    prune || before === undefined
      ? before
      : { ...before, services: before.services.filter(({ Name }) => inFile.has(Name)) };
  const steps = stepsBetween(kept, after, new Set(networkNames.values()));
  const volumes = volumeSteps(after.volumes, liveVolumes);
  const binds = planBinds(
    storage.shipments.flatMap(({ update }) => update ?? []),
    loaded.fileChoices,
  );
  const updated = withRestarts(
    steps,
    binds.restarts.filter((name) => specs.some(({ Name }) => Name === name)),
  );
  const reruns =
    rerunsAlone || updated.some(changesService) ? rerunSteps(after, updated, states) : [];
  const serviceSteps = [...updated, ...reruns].map((step) =>
    recordingBuild(
      recordingMeaning(step, meaningOf(step.name.slice(stack.length + 1))),
      loaded.buildLabels,
    ),
  );
  const starting = new Set(serviceSteps.filter(startsTasks).map(({ name }) => name));
  const skipped = [
    ...skippedInputsOf(wanted, starting, binds.findings),
    ...skippedLinksOf(storage.shipments, wanted.services),
  ];
  const ofNetworks = networkDifferences(after.networks, networks);
  const transition = transitionOf(specs, serviceSteps, networkNames, replication.names);
  const ignored = [...reruns.map(({ name }) => name), ...others];
  const variables =
    hidesVariables && steps.length > 0
      ? [
          ...variableUses(Object.fromEntries(source.inputs.composeFiles), project.variables),
          ...(specs.length > 0 ? await releaseVariables(engine, stack) : []),
        ]
      : undefined;
  return {
    stack,
    isNew: specs.length === 0,
    newest: releases[0],
    source: isBuilt ? captureSource(source.inputs, project, { stack, meaningOf }) : undefined,
    steps: [
      ...files.steps,
      ...shipped.steps,
      ...volumes.steps,
      ...replication.steps,
      ...serviceSteps,
    ],
    conversions: replication.conversions,
    needs: after.needs,
    skipped,
    refusals: [
      ...refusalsIn(project.notes),
      ...ofNetworks.refusals,
      ...volumeDriverRefusals(specs, after.services),
      ...unappliedRefusals(skipped),
      ...binds.refusals,
    ],
    unsetVariables: project.unsetVariables ?? [],
    adoptedVariables: source.generation.adopted,
    planInput: {
      transition,
      findings: [
        ...elsewhere,
        ...(serviceSteps.some(changesService) ? pauseFindings(loaded.branch, 'deployment') : []),
        ...(await generationFindings(engine, source.generation, {
          stack,
          services: wanted.services,
          files: desired,
        })),
        ...uncheckedImages(skipped),
        ...replication.findings,
        ...binds.findings,
      ],
      facts: {
        rotatedSecrets: files.rotated,
        heldImages: heldImagesOf(wanted.images),
        leftOver: prune ? [] : others,
        inactiveProfiles: new Map(
          Array.from(project.inactiveProfiles, ([key, names]) => [
            `${stack}_${key}`,
            names.find(Boolean) ?? '""',
          ]),
        ),
        reruns: reruns.map(({ name }) => name),
      },
      networks: networkNames,
      earlySearches: loaded.earlySearches,
      ...filesOf(source),
    },
    difference: () => differenceOf(...withVolumes(kept, after, liveVolumes), stack, variables),
    ...notesOf(loaded, {
      changed: new Set(steps.map(({ name }) => name)),
      ofFiles: [
        ...files.notes,
        ...binds.notes,
        ...hostPathNotes(transition, mountPathOf(source.directory), ignored).map(printable),
      ],
      ofOtherObjects: [...volumes.notes, ...ofNetworks.notes],
    }),
    services: [...inFile],
    specs: after.services,
    others,
    prunes: prune && others.every((other) => steps.some(({ name }) => name === other)),
    leftOver: prune ? [] : specs.filter(({ Name }) => others.includes(Name)),
    foreignVolumes: liveVolumes
      .filter(({ Name }) => after.volumes.some((volume) => volume.Name === Name))
      .filter(({ Labels }) => (Labels[STACK_LABEL] ?? stack) !== stack)
      .map(({ Name }) => Name),
    ownVolumes: after.volumes.map(({ Name }) => Name),
    builds: loaded.builds,
    held,
    storage,
    binds,
    outdated: [...files.outdated, { kind: 'secret', objects: shipped.outdated }],
  };
}

async function clusterVolumes(engine: Engine): Promise<ClusterVolumeBody[]> {
  return clusterVolumesIn((await engine.get<{ Volumes: VolumeJson[] }>('/volumes')).Volumes);
}

/**
 * Converts the running services to a Compose file and loads that, so that they can be compared with the user's file.
 */
function stackOf(
  specs: readonly ServiceSpecJson[],
  stack: string,
  networks: ReadonlyMap<string, string>,
): Stack | undefined {
  if (specs.length === 0) return undefined;
  const meaningOf = deployedMeanings(specs, stack);
  const written = writeStack(specs, stack, (id) => networks.get(id) ?? id, [], meaningOf);
  const none = () => undefined;
  const { tree, reading } = loadCompose([nodeOf(written, { file: '', line: 1, directory: '' })], {
    variables: {},
    profiles: [],
    meaningOf,
    files: {
      parse: (path) => {
        throw new Error(path);
      },
      text: none,
    },
    unset: () => '',
  });
  return reading(() => readStack(tree, stack, meaningOf));
}
