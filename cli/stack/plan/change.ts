import type { ClusterVolumeBody } from '../../../shared/docker/api/cluster-volume.ts';
import type { NetworkJson, VolumeJson } from '../../../shared/docker/api/engine.ts';
import type { ReleaseJson, StackSourceJson } from '../../../shared/docker/api/release.ts';
import type { ResourcesJson, ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import type { FileJson, ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { ROTATED_LABEL, STACK_IMAGE_LABEL, STACK_LABEL } from '../../../shared/labels/names.ts';
import { parseAutoscaleLabels, specInLabels } from '../../../shared/model/autoscale/labels.ts';
import { queueWarnings } from '../../../shared/model/autoscale/queue-warnings.ts';
import { routeAddresses, routeErrors, routesOf } from '../../../shared/model/http/routes.ts';
import { parseCronLabels } from '../../../shared/model/jobs/cron-labels.ts';
import { availabilityGroupErrors } from '../../../shared/model/service/availability-group.ts';
import { reservationWarnings } from '../../../shared/model/service/reservation-warnings.ts';
import { rolloutErrors } from '../../../shared/model/service/rollout-labels.ts';
import { labelWarnings } from '../../../shared/model/service/service-labels.ts';
import { noteText } from '../../../shared/project/compose/check.ts';
import { loadCompose } from '../../../shared/project/compose/load.ts';
import {
  ALL_COMPOSE,
  deployedMeanings,
  type MeaningOf,
} from '../../../shared/project/compose/meaning.ts';
import { nodeOf } from '../../../shared/project/compose/node.ts';
import { PlaceError } from '../../../shared/project/compose/reader.ts';
import { type Need, readStack, type Stack } from '../../../shared/project/compose/stack.ts';
import { writeStack } from '../../../shared/project/compose/write-stack.ts';
import { captureSource } from '../../../shared/project/edit/capture.ts';
import { specTransition } from '../../../shared/project/plan/json-facts.ts';
import { mayBeDestructive } from '../../../shared/project/plan/plan.ts';
import { rotatedSecrets } from '../../../shared/project/plan/rotated-secrets.ts';
import {
  checkGroupSupport,
  groupDiscoveryNotes,
  groupSuggestions,
  misspelledGroupNotes,
} from '../../../shared/project/resolve/availability-groups.ts';
import type { StorageChange } from '../../../shared/project/resolve/binds.ts';
import { defaultImageName, staleImageNotes } from '../../../shared/project/resolve/built-images.ts';
import type { Project } from '../../../shared/project/resolve/client.ts';
import { StackConverter } from '../../../shared/project/resolve/converter.ts';
import {
  desiredFiles,
  namesOfFiles,
  withFileVersions,
} from '../../../shared/project/resolve/desired-files.ts';
import { existingNetworkNotes } from '../../../shared/project/resolve/existing-networks.ts';
import {
  type DesiredFile,
  fileVersion,
  originalName,
} from '../../../shared/project/resolve/file-version.ts';
import { heldImagesOf, type ImageRules } from '../../../shared/project/resolve/image-choice.ts';
import { withLiveSettings } from '../../../shared/project/resolve/live-settings.ts';
import { separateCopyNotes } from '../../../shared/project/resolve/place-groups.ts';
import {
  publishedServices,
  withoutBuilds,
} from '../../../shared/project/resolve/published-images.ts';
import { withDeclaredMounts } from '../../../shared/project/resolve/replicated-mounts.ts';
import {
  planReplication,
  type ReplicationPlan,
} from '../../../shared/project/resolve/replication.ts';
import { socketNotes } from '../../../shared/project/resolve/socket-notes.ts';
import { clusterFeatures } from '../../../shared/project/steps/check-steps.ts';
import { type DifferenceLine, differenceOf } from '../../../shared/project/steps/io/difference.ts';
import { planOf, recordingMeaning, type Step } from '../../../shared/project/steps/steps.ts';
import {
  clusterVolumesIn,
  planVolumes,
  withVolumes,
} from '../../../shared/project/steps/volume-steps.ts';
import { printable } from '../../../shared/text/text.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { bytesIn, type ProjectFiles } from '../../project/io/read-project.ts';
import { formerStackFindings, servicesIn } from '../../project/stack-name.ts';
import { releasesOf } from '../history.ts';
import { buildsOfCompose, type ComposeBuild } from '../load/builds.ts';
import { localBindFiles } from '../load/io/bind-files.ts';
import { chooseMeanings, type HeldChange } from '../load/meanings.ts';
import { contentVersion } from '../secrets/io/content-version.ts';
import { matchingVersion, obsoleteVersions } from '../secrets/versions.ts';
import { shipmentSteps } from '../upload.ts';
import { fileVariables } from './file-variables.ts';
import { filesOf, type PlanInput, transitionOf } from './findings.ts';
import { imageExists, withLiveImages, withWantedImages } from './images.ts';
import { readRerunStates, rerunSteps } from './rerun-steps.ts';

export type StackChange = Readonly<{
  stack: string;
  /** Whether the stack has no services yet. */
  isNew: boolean;
  /** Whether all managers support releases. */
  hasReleases: boolean;
  /** Whether a release converts its volumes itself. Otherwise the client does that first. */
  hasReleaseConversions: boolean;
  /** The stack's newest release. It is read only for a change that will be deployed. */
  newest: ReleaseJson | undefined;
  /** The files and variables to store with the release, if the cluster can store them. */
  source: StackSourceJson | undefined;
  steps: readonly Step[];
  /** The volumes that become replicated or local before the services change. */
  conversions: ReplicationPlan['conversions'];
  needs: readonly Need[];
  plan: PlanInput;
  difference: readonly DifferenceLine[];
  notes: readonly string[];
  /** The notes that every deployment of a correct file has, with a topic that does not depend on line numbers. */
  standingNotes: ReadonlyMap<string, string>;
  /** The stack's services before the deployment. */
  live: readonly ServiceJson[];
  /** Names of all services in the Compose file. */
  services: readonly string[];
  /** The specs that those services have after the deployment. */
  specs: readonly ServiceSpecJson[];
  /** Names of the services that belong to the stack but are not in the Compose file. */
  others: readonly string[];
  /** The specs of those services that the deployment does not prune. */
  leftOver: readonly ServiceSpecJson[];
  /** Names of the cluster volumes that the file declares as its own, although another stack has created them. */
  foreignVolumes: readonly string[];
  /** Names of the cluster volumes that the file declares as its own. Undefined unless the managers check plans. */
  ownVolumes: readonly string[] | undefined;
  builds: readonly ComposeBuild[];
  held: readonly HeldChange[];
  storage: StorageChange;
  /** Outdated versions of the stack's secrets and configs. */
  outdated: readonly Readonly<{
    kind: 'secret' | 'config';
    objects: readonly FileJson[];
    /** The name of the version that replaces the objects. */
    current?: string;
  }>[];
}>;

export type ChangeOptions = Readonly<{
  stack: string;
  /**
   * Builds the images of services with `build:` and returns them by service. If absent, those images stay unchanged.
   */
  build?: (builds: readonly ComposeBuild[]) => Promise<ReadonlyMap<string, string>>;
  /** Receives the change without its builds before they start, if that change could be destructive. It can throw. */
  beforeBuild?: (preview: StackChange) => Promise<void>;
  /** Whether `difference` also hides the variables of the Compose files in commands. That requires further requests. */
  hidesVariables?: boolean;
  imageRules: ImageRules;
  prune: boolean;
  /** Gives all services the newest meaning, including those that were deployed with an older one. */
  acceptChanges: boolean;
}>;

/** Computes what deploying a Compose project would change. Without `build`, it writes nothing, not even a label. */
export async function stackChange(
  engine: Engine,
  source: ProjectFiles,
  options: ChangeOptions,
): Promise<StackChange> {
  const { stack, build, imageRules, prune, acceptChanges } = options;
  const readServices = () =>
    engine.get<ServiceJson[]>('/services', { label: [`${STACK_LABEL}=${stack}`] });
  const [live, features] = await Promise.all([readServices(), clusterFeatures(engine)]);
  let stored = live.map(({ Spec }) => Spec);
  let specs = stored.map(withDeclaredMounts);
  const published = await publishedServices(
    source.load(acceptChanges ? ALL_COMPOSE : deployedMeanings(specs, stack), stack),
    stack,
    specs,
    (image, policy) => imageExists(engine, image, imageRules.pull ?? policy),
  );
  const load = (meaningOf: MeaningOf) => withoutBuilds(source.load(meaningOf, stack), published);
  const converter = new StackConverter(engine, {
    stack,
    directory: source.directory,
    files: localBindFiles(engine.isRemote),
    imageRules,
  });
  const convert = async (meaningOf: MeaningOf, built?: ReadonlyMap<string, string>) => {
    const project = load(meaningOf);
    const builds = buildsOf(project, stack, source.name);
    const images = built ?? currentImages(builds, stack, specs);
    const check = (read: Stack) => withCheckedLabels(read, stack);
    return converter.convert(project, {
      meaningOf,
      live: specs,
      builds,
      images,
      isUnbuilt: built === undefined,
      check,
    });
  };
  const situation = { stack, live: specs, features, acceptChanges };
  const { meaningOf, held, notes: heldNotes } = await chooseMeanings(situation, convert);
  const project = load(meaningOf);
  // Builds are slow, so validate the file first.
  let wanted = await convert(meaningOf);
  checkGroupSupport(wanted.services, features);
  const replicationOf = ({ services }: Stack) =>
    planReplication(engine, { stack, project, services, live: stored, features });
  let replication = await replicationOf(wanted);
  const builds = buildsOf(project, stack, source.name);
  if (options.beforeBuild && builds.length > 0 && (await isRisky(engine, specs, wanted))) {
    const { build: _, beforeBuild, ...withoutBuild } = options;
    await beforeBuild(await stackChange(engine, source, withoutBuild));
  }
  const images = await build?.(builds);
  if (images !== undefined && images.size > 0) {
    stored = (await readServices()).map(({ Spec }) => Spec);
    specs = stored.map(withDeclaredMounts);
    wanted = await convert(meaningOf, images);
    replication = await replicationOf(wanted);
  }
  const { storage } = wanted;
  const hasReleases = features.has('stack-releases');
  // These reads are independent, and each takes a round trip.
  const [networks, files, shipped, liveVolumes, states, releases, elsewhere] = await Promise.all([
    engine.get<NetworkJson[]>('/networks'),
    fileChange(engine, desiredFiles(wanted, project, bytesIn), specs, images !== undefined),
    shipmentSteps(engine, stack, storage.shipments),
    wanted.volumes.length > 0 ? clusterVolumes(engine) : [],
    readRerunStates(engine, wanted, specs),
    hasReleases && build ? releasesOf(engine, stack) : [],
    specs.length === 0 ? formerStackFindings(servicesIn(engine), source, stack) : [],
  ]);
  const networkNames = new Map(networks.map(({ Id, Name }) => [Id, Name]));
  const before = withLiveImages(stackOf(specs, stack, networkNames), specs);
  const renamed = withFileVersions(wanted, files.names);
  const { stack: pinned, warnings } = withWantedImages(renamed, wanted.images);
  const after = withLiveSettings(pinned, specs, features);
  const inFile = new Set(after.services.map(({ Name }) => Name));
  const others = specs.map(({ Name }) => Name).filter((name) => !inFile.has(name));
  const kept =
    prune || before === undefined
      ? before
      : { ...before, services: before.services.filter(({ Name }) => inFile.has(Name)) };
  const steps = planOf(kept, after, new Set(networkNames.values()));
  const volumes = planVolumes(after.volumes, liveVolumes);
  const reruns = rerunSteps(after, steps, states);
  const serviceSteps = [...steps, ...reruns].map((step) =>
    recordingMeaning(step, meaningOf(step.name.slice(stack.length + 1))),
  );
  const variables =
    options.hidesVariables && steps.length > 0
      ? await fileVariables(
          engine,
          stack,
          source,
          project,
          specs.length > 0 && features.has('stack-sources'),
        )
      : undefined;
  const unbuilt = [...published].map(
    (name) => `${name} uses its image and is not built: to build it, set pull_policy: build`,
  );
  const sockets = socketNotes(wanted.services).map(printable);
  return {
    stack,
    isNew: specs.length === 0,
    hasReleases,
    hasReleaseConversions: features.has('release-conversions'),
    newest: releases[0],
    source:
      build && features.has('stack-sources')
        ? captureSource(source.inputs, project, { stack, meaningOf })
        : undefined,
    steps: [
      ...files.steps,
      ...shipped.steps,
      ...volumes.steps,
      ...replication.steps,
      ...serviceSteps,
    ],
    conversions: replication.conversions,
    needs: after.needs,
    plan: {
      transition: transitionOf(specs, serviceSteps, networkNames, replication.names),
      findings: [...elsewhere, ...replication.findings],
      facts: {
        rotatedSecrets: files.rotated,
        heldImages: heldImagesOf(wanted.images),
        leftOver: prune ? [] : others,
        reruns: reruns.map(({ name }) => name),
      },
      networks: networkNames,
      ...filesOf(source),
    },
    difference: differenceOf(...withVolumes(kept, after, liveVolumes), stack, variables),
    notes: [
      ...project.notes.map(noteText),
      ...heldNotes,
      ...staleImageNotes(project.tree, builds, meaningOf),
      ...unbuilt,
      ...files.notes,
      ...storage.notes,
      ...separateCopyNotes(storage.separate, replication.names),
      ...sockets,
      ...groupSuggestions(stack, wanted.services, new Set(steps.map(({ name }) => name))).map(
        printable,
      ),
      ...groupDiscoveryNotes(wanted.services, specs).map(printable),
      ...misspelledGroupNotes(wanted.services, specs).map(printable),
      ...volumes.notes,
      ...existingNetworkNotes(after.networks, networks),
      ...warnings,
      ...wanted.services.flatMap(({ Name, Labels, TaskTemplate }) =>
        [
          ...labelWarnings(Labels ?? {}, TaskTemplate.ContainerSpec?.Labels ?? {}),
          ...reservationWarnings(
            amountsOf(TaskTemplate.Resources?.Reservations),
            amountsOf(TaskTemplate.Resources?.Limits),
          ),
          ...queueWarnings(specInLabels(Labels ?? {}), TaskTemplate.ContainerSpec?.StopGracePeriod),
        ].map((warning) => `${Name}: ${warning}`),
      ),
      ...(images === undefined && builds.length > 0
        ? [
            `these services are built during deployment, so their images may change: ${builds.map(({ service }) => service).join(', ')}`,
          ]
        : []),
    ],
    standingNotes: new Map([
      ...project.notes
        .filter(({ isStanding }) => isStanding)
        .map((note) => [noteText(note), `${note.path} ${note.text}`] as const),
      ...[...unbuilt, ...sockets].map((note) => [note, note] as const),
    ]),
    live,
    services: [...inFile],
    specs: after.services,
    others,
    leftOver: prune ? [] : specs.filter(({ Name }) => others.includes(Name)),
    foreignVolumes: liveVolumes
      .filter(({ Name }) => after.volumes.some((volume) => volume.Name === Name))
      .filter(({ Labels }) => (Labels[STACK_LABEL] ?? stack) !== stack)
      .map(({ Name }) => Name),
    ownVolumes: features.has('release-plans') ? after.volumes.map(({ Name }) => Name) : undefined,
    builds,
    held,
    storage,
    outdated: [...files.outdated, { kind: 'secret', objects: shipped.outdated }],
  };
}

/** Reports whether the plan of a deployment can be destructive. Unlike the plan, this check hashes no secret. */
async function isRisky(
  engine: Engine,
  live: readonly ServiceSpecJson[],
  { services, files }: Stack,
): Promise<boolean> {
  if (live.length === 0) return false;
  if (mayBeDestructive(specTransition(live, services))) return true;
  const names = files.flatMap(({ kind, name }) => (kind === 'secret' ? name : []));
  if (names.length === 0) return false;
  const rotated = await engine.get<FileJson[]>('/secrets', { label: [ROTATED_LABEL] });
  return rotated.some((secret) => names.includes(originalName(secret)));
}

async function clusterVolumes(engine: Engine): Promise<ClusterVolumeBody[]> {
  return clusterVolumesIn((await engine.get<{ Volumes: VolumeJson[] }>('/volumes')).Volumes);
}

/**
 * Validates `x-cron`, `x-autoscale`, `x-http`, `x-canary` and `x-availability-group` up front. The managers would reject them only after part
 * of the stack is deployed.
 */
function withCheckedLabels(read: Stack, stack: string): Stack {
  const routed = new Map<string, string>();
  for (const { Name, Labels, Mode } of read.services) {
    const errors = [parseCronLabels, parseAutoscaleLabels].flatMap((parse) => {
      const result = parse(Labels ?? {});
      return result?.ok === false ? result.errors : [];
    });
    errors.push(...routeErrors(Labels ?? {}), ...rolloutErrors(Labels ?? {}));
    const isJob = Mode.ReplicatedJob !== undefined || Mode.GlobalJob !== undefined;
    errors.push(...availabilityGroupErrors(Labels ?? {}, isJob));
    for (const address of routeAddresses(routesOf(Labels ?? {}))) {
      const other = routed.get(address);
      if (other !== undefined) errors.push(`the route ${address} is also declared by ${other}`);
      routed.set(address, Name);
    }
    if (errors.length > 0)
      throw new PlaceError(`services.${Name.slice(stack.length + 1)}`, errors.join('; '));
  }
  return read;
}

/** Returns the builds of a project. The file can name a build after the project, even if the stack has another name. */
function buildsOf(
  { tree, reading, variables }: Project,
  stack: string,
  projectName: string,
): readonly ComposeBuild[] {
  return reading(() => buildsOfCompose(tree, stack, variables)).map((build) =>
    build.names[0] === defaultImageName(stack, build.service)
      ? { ...build, names: [...build.names, defaultImageName(projectName, build.service)] }
      : build,
  );
}

/** Returns the current image of each service with `build:`, or its repository name if it is not deployed yet. */
function currentImages(
  builds: readonly ComposeBuild[],
  stack: string,
  specs: readonly ServiceSpecJson[],
): ReadonlyMap<string, string> {
  const images = new Map(specs.map(({ Name, Labels }) => [Name, Labels?.[STACK_IMAGE_LABEL]]));
  return new Map(
    builds.map(({ service, repository }) => [
      service,
      images.get(`${stack}_${service}`) ?? repository,
    ]),
  );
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

type FileChange = Readonly<{
  steps: readonly Step[];
  /**
   * The cluster's name for the current version of each secret and config. The key is `secret NAME` or `config NAME`,
   * with the name from the Compose file.
   */
  names: ReadonlyMap<string, string>;
  notes: readonly string[];
  outdated: StackChange['outdated'];
  /** The names of the versions that `secret rotate` has replaced. */
  rotated: ReadonlySet<string>;
}>;

async function fileChange(
  engine: Engine,
  files: readonly DesiredFile[],
  specs: readonly ServiceSpecJson[],
  canWrite: boolean,
): Promise<FileChange> {
  const steps: Step[] = [];
  const names = new Map<string, string>();
  const notes: string[] = [];
  const outdated: StackChange['outdated'][number][] = [];
  let rotated = new Set<string>();
  const used = new Set(specs.flatMap(namesOfFiles));
  const lists = await Promise.all(
    (['secret', 'config'] as const)
      .filter((kind) => files.some((file) => file.kind === kind))
      .map(async (kind) => ({ kind, objects: await engine.get<FileJson[]>(`/${kind}s`) })),
  );
  for (const { kind, objects } of lists) {
    const own = files.filter((file) => file.kind === kind);
    if (kind === 'secret')
      rotated = rotatedSecrets(
        objects.map(({ Spec }) => ({ name: Spec.Name, labels: Spec.Labels ?? {} })),
      );
    for (const file of own) {
      const version = await fileVersion(file, objects, contentVersion);
      const first = objects.find(({ Spec }) => Spec.Name === file.name);
      const isUsed = ({ Spec }: FileJson) => used.has(`${kind} ${Spec.Name}`);
      const isOpen = !canWrite && version.found.length === 0 && version.isUnknown;
      const existing = isOpen
        ? first
        : await matchingVersion(engine, kind, version, file.name, isUsed);
      if (isOpen) {
        notes.push(
          `${kind} ${file.name}: cannot determine before deployment whether its content changes`,
        );
      }
      const name = existing?.Spec.Name ?? version.newName;
      names.set(`${kind} ${file.name}`, name);
      if (existing === undefined)
        steps.push({ kind: `create-${kind}`, name, file: version.body(name) });
      // Remove only versions that the stack created. A manually created object could be the user's only copy of the
      // data.
      const earlier = obsoleteVersions(version, file.name, existing?.ID).filter(
        ({ Spec }) => Spec.Labels?.[STACK_LABEL] === file.labels[STACK_LABEL],
      );
      outdated.push({ kind, objects: earlier, current: name });
    }
  }
  return { steps, names, notes, outdated, rotated };
}

function amountsOf({ NanoCPUs, MemoryBytes }: ResourcesJson = {}) {
  return { nanoCpus: NanoCPUs, memoryBytes: MemoryBytes };
}
