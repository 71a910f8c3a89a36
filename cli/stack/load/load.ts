// Step 1 of a deployment reads the Compose files, and resolves them against the cluster. It changes nothing.

import type { GitSourceJson } from '../../../shared/docker/api/git.ts';
import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import type { ServiceJson } from '../../../shared/docker/api/swarm.ts';
import {
  ALL_COMPOSE,
  deployedMeanings,
  type MeaningOf,
} from '../../../shared/project/compose/meaning.ts';
import type { PullPolicy } from '../../../shared/project/compose/pull-policy.ts';
import type { Stack } from '../../../shared/project/compose/stack.ts';
import type { EarlySearches } from '../../../shared/project/preview/early-searches.ts';
import { type FileChoices, NO_CHOICES } from '../../../shared/project/resolve/bind-conflicts.ts';
import { compareCopies } from '../../../shared/project/resolve/bind-copies.ts';
import type { BindFiles, Project } from '../../../shared/project/resolve/client.ts';
import { type ConvertedStack, StackConverter } from '../../../shared/project/resolve/converter.ts';
import type { ImageRules } from '../../../shared/project/resolve/image-choice.ts';
import { ImageLookups } from '../../../shared/project/resolve/image-lookups.ts';
import { usedCommit } from '../../../shared/project/resolve/kept-commit.ts';
import {
  publishedServices,
  withoutBuilds,
} from '../../../shared/project/resolve/published-images.ts';
import { withDeclaredMounts } from '../../../shared/project/resolve/replicated-mounts.ts';
import {
  type ReplicationSteps,
  replicationSteps,
} from '../../../shared/project/resolve/replication.ts';
import { clusterFeatures } from '../../../shared/project/steps/check-steps.ts';
import { followedBranch } from '../../../shared/project/steps/release.ts';
import { fingerprintsOf } from '../../../shared/shipped/io/fingerprints.ts';
import type { Call } from '../../command-line/command.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import type { Checkout } from '../../files/io/checkout.ts';
import { useRegistryLogins } from '../../image/io/use-logins.ts';
import { projectWithValues } from '../../project/io/project-values.ts';
import type { ProjectFiles, ValueOptions } from '../../project/io/read-project.ts';
import { servicesIn } from '../../project/stack-name.ts';
import { buildsOf, type ComposeBuild, currentImages } from './builds.ts';
import { fileChoicesOf, type LOAD_FLAGS, parseImageRules } from './flags.ts';
import { localBindFiles } from './io/bind-files.ts';
import { withCheckedLabels } from './labels.ts';
import { chooseMeanings, type Meanings } from './meanings.ts';

/** Throws if a project must not be deployed under a name. */
export type NameCheck = (project: ProjectFiles, stack: string) => Promise<void>;

/** The parts of a command line that select a project and its stack. */
export type Selection = Pick<Call<typeof LOAD_FLAGS>, 'flags' | 'rest'> &
  Pick<ValueOptions, 'isCheckout' | 'onMissing'> &
  Readonly<{
    checkName?: NameCheck | undefined;
    /** As in `ImageRules`. */
    keepsTags?: boolean;
    /** Set if the cluster deploys a commit of the branch that the stack follows. */
    isFromGit?: boolean;
  }>;

type LoadOptions = Readonly<{
  stack: string;
  imageRules: ImageRules;
  prune: boolean;
  /** Gives all services the newest meaning, including those that were deployed with an older one. */
  acceptChanges: boolean;
  /** Also builds the services that could use a published image. */
  buildsAll?: boolean;
  fileChoices?: FileChoices;
  branch?: GitSourceJson | undefined;
}>;

export type LoadedStack = Readonly<{
  stack: string;
  prune: boolean;
  fileChoices: FileChoices;
  source: ProjectFiles;
  checkout: Checkout | undefined;
  /** The hash of the commit, if the project's files use it. */
  commit: string | undefined;
  /** The branch that the stack follows, for a manual deployment. */
  branch: GitSourceJson | undefined;
  buildsAll: boolean;
  /** The value of `BUILD_INPUTS_LABEL` for each new image. */
  buildLabels?: ReadonlyMap<string, string>;
  project: Project;
  meanings: Meanings;
  builds: readonly ComposeBuild[];
  /** The services that have `build:`, but use a published image. */
  published: ReadonlySet<string>;
  /** The stack's services at the start of the command. */
  live: readonly ServiceJson[];
  /** The current specs of the services, with their mounts as the files declare them. */
  specs: readonly ServiceSpecJson[];
  wanted: ConvertedStack;
  replication: ReplicationSteps;
  /** Whether the builds have run. Otherwise `wanted` has their previous images, and the stack is only previewed. */
  isBuilt: boolean;
  /** The searches of tasks that began during the builds. */
  earlySearches?: EarlySearches;
  /** Returns the stack with the results of its builds, which `images` has by service. */
  withImages(images: ReadonlyMap<string, string>): Promise<LoadedStack>;
}>;

export async function load(
  engine: Engine,
  { flags, rest, checkName, isCheckout, onMissing, keepsTags, isFromGit }: Selection,
): Promise<LoadedStack> {
  const { source, stack } = await projectWithValues(engine, { flags, rest, isCheckout, onMissing });
  await useRegistryLogins(engine, flags, source.stored.Logins);
  await checkName?.(source, stack);
  return resolveProject(engine, source, {
    stack,
    imageRules: { ...parseImageRules(flags.pull, flags['resolve-image'], Date.now()), keepsTags },
    prune: flags.prune ?? false,
    acceptChanges: flags['accept-changes'] ?? false,
    buildsAll: flags.build ?? false,
    fileChoices: fileChoicesOf(flags),
    branch: isFromGit ? undefined : await followedBranch(engine, stack),
  });
}

/** Converts a project to the objects of a stack. Builds are slow, so this validates the files before them. */
export async function resolveProject(
  engine: Engine,
  source: ProjectFiles,
  {
    stack,
    imageRules,
    prune,
    acceptChanges,
    buildsAll = false,
    fileChoices = NO_CHOICES,
    branch,
  }: LoadOptions,
): Promise<LoadedStack> {
  const readServices = () => servicesIn(engine)(stack);
  const specsOf = (all: readonly ServiceJson[]) => all.map(({ Spec }) => withDeclaredMounts(Spec));
  const live = await readServices();
  const specs = specsOf(live);
  // A later deployment builds these services too, because they then run a built image.
  const published = buildsAll
    ? new Set<string>()
    : await publishedServices(
        source.load(acceptChanges ? ALL_COMPOSE : deployedMeanings(specs, stack), stack),
        stack,
        specs,
        (image, policy) => imageExists(engine, image, imageRules.pull ?? policy),
      );
  const projectOf = (meaningOf: MeaningOf) =>
    withoutBuilds(source.load(meaningOf, stack), published);
  const { checkout, inputs } = source;
  let features: ReturnType<typeof clusterFeatures> | undefined;
  const files: BindFiles = {
    ...localBindFiles(engine.isRemote, checkout),
    async shipsCommit() {
      if (checkout === undefined) return false;
      features ??= clusterFeatures(engine);
      return (await features).has('committed-files');
    },
    compare: (version, entries) =>
      compareCopies(engine, stack, { ...version, Files: fingerprintsOf(entries) }),
  };
  const converter = new StackConverter(engine, {
    stack,
    directory: source.directory,
    files,
    imageRules,
  });
  const convert = async (
    meaningOf: MeaningOf,
    current = specs,
    built?: ReadonlyMap<string, string>,
  ) => {
    const project = projectOf(meaningOf);
    const builds = buildsOf(project, stack, source.name);
    const images = built ?? currentImages(builds, stack, current);
    const check = (read: Stack) => withCheckedLabels(read, stack);
    const conversion = { meaningOf, live: current, builds, images, isUnbuilt: !built, check };
    return converter.convert(project, conversion);
  };
  const meanings = await chooseMeanings({ stack, live: specs, acceptChanges }, convert);
  const project = projectOf(meanings.meaningOf);
  const resolve = async (current: readonly ServiceJson[], built?: ReadonlyMap<string, string>) => {
    const specs = specsOf(current);
    const wanted = await convert(meanings.meaningOf, specs, built);
    const stored = current.map(({ Spec }) => Spec);
    const input = { stack, project, services: wanted.services, live: stored };
    return { specs, wanted, replication: await replicationSteps(engine, input) };
  };
  const loaded: LoadedStack = {
    ...{ stack, prune, fileChoices, source, checkout, project, meanings, published, live },
    ...{ branch, buildsAll },
    commit: usedCommit(
      [...inputs.composeFiles.values(), ...inputs.otherFiles.values()],
      project.variables,
    ),
    ...(await resolve(live)),
    builds: buildsOf(project, stack, source.name),
    isBuilt: false,
    withImages: async (images) => ({
      ...loaded,
      // The services can change during a build.
      ...(images.size > 0 && (await resolve(await readServices(), images))),
      isBuilt: true,
    }),
  };
  return loaded;
}

/** Reports whether the cluster has an image, or a registry if the policy allows a pull. */
async function imageExists(
  engine: Engine,
  image: string,
  policy: PullPolicy | undefined,
): Promise<boolean> {
  try {
    if (!image.includes('@')) await engine.get(`/images/${image}/json`);
    return true;
  } catch (error) {
    if (!(error instanceof EngineError)) throw error;
    return new ImageLookups(engine).exists(image, policy);
  }
}
