// Decides which digest each service of a deployment runs.

import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import {
  digestOfName,
  isSameImageName,
  officialImageName,
  withoutDigest,
} from '../../docker/reference.ts';
import { ShoalError } from '../../errors.ts';
import { IMAGE_PULLED_AT_LABEL } from '../../labels/names.ts';
import { databaseOfImage } from '../../model/service/databases.ts';
import { isDataMount, mountOfJson } from '../../model/volume/classify.ts';
import { absolutePath } from '../compose/paths.ts';
import type { PullPolicy } from '../compose/pull-policy.ts';
import type { HeldImage } from '../plan/facts.ts';
import { type FoundImage, withFoundImage } from '../steps/apply.ts';
import { mountsOf } from './bind-records.ts';
import type { ImageLookups } from './image-lookups.ts';

export type ImageRules = Readonly<{
  /** Replaces the `pull_policy` of all services. */
  pull?: 'always' | 'missing' | 'never' | undefined;
  /** `changed` looks up only the references that are new to a service, and `never` leaves those to the managers. */
  resolve?: 'changed' | 'never' | undefined;
  /** Looks up a tag that a service already runs only if its policy is `always`. */
  keepsTags?: boolean | undefined;
  /** Without it, `daily`, `weekly` and `every_DURATION` are never due. */
  nowMs?: number;
}>;

export type ImageChoice = Readonly<{
  /** The image that the service gets. Without platforms, the service keeps those that it has. */
  image: FoundImage;
  /** Set if the tag has moved in its registry, and the service stays on its digest because of its data or its policy. */
  heldBy?: HeldImage['heldBy'];
  /** Why the registry could not be asked about a tag that the stack runs, or of which a node has an image. */
  problem?: string;
  /** With `problem`, whether the tag is known to have moved, or the policy is `always`. */
  isRequired?: boolean;
  /** With `problem`, whether new tasks would run an image that the cluster already has, instead of pulling the tag. */
  usesCopy?: boolean;
  /** Why the registry has not provided a new tag of a service with data, if no node has that tag either. */
  unavailable?: string;
  /** The time to record with a new digest, for a policy that has an interval. */
  pulledAt?: string;
}>;

export const imageOf = (spec?: ServiceSpecJson): string =>
  spec?.TaskTemplate.ContainerSpec?.Image ?? '';

const named = (name: string): FoundImage => ({ name, platforms: [] });

/** Reports whether a reference has a digest or is an image ID. */
const isFixed = (reference: string) => /@|^(sha256:)?[0-9a-f]{64}$/.test(reference);

const runs = (spec: ServiceSpecJson, reference: string) =>
  [imageOf(spec), withoutDigest(imageOf(spec))].some((name) => isSameImageName(name, reference));

/** Chooses the images of a file's services. `live` are all services of the stack, including those that the file lacks. */
export class ImageChooser {
  readonly #lookups: ImageLookups;
  readonly #rules: ImageRules;
  readonly #live: readonly ServiceSpecJson[];

  constructor(lookups: ImageLookups, rules: ImageRules, live: readonly ServiceSpecJson[]) {
    this.#lookups = lookups;
    this.#rules = rules;
    this.#live = live;
  }

  /** Throws ShoalError `invalid-argument` if the policy is `never` and no node has the image. */
  async choose(spec: ServiceSpecJson, ofFile: PullPolicy | undefined): Promise<ImageChoice> {
    const { pull, resolve, keepsTags, nowMs } = this.#rules;
    const [tag, policy] = [imageOf(spec), pull ?? ofFile];
    const own = this.#live.find((each) => each.Name === spec.Name && runs(each, tag));
    const isKept = own && (resolve || (keepsTags && policy !== 'always'));
    if (isFixed(tag) || isKept) return { image: named(imageOf(own ?? spec)) };
    // As on one Docker host, a new or renamed service gets the digest that the stack already has for its tag.
    const source = own ?? this.#sourceOf(spec);
    const choice = source
      ? await this.#chooseAgain(tag, policy, source, source === own)
      : await this.#chooseFirst(spec, policy);
    if (choice.image.name === imageOf(own) || typeof policy !== 'object' || nowMs === undefined)
      return choice;
    const isInherited = choice.image.name === imageOf(source);
    const pulledAt = isInherited
      ? source?.Labels?.[IMAGE_PULLED_AT_LABEL]
      : new Date(nowMs).toISOString();
    return { ...choice, ...(pulledAt && { pulledAt }) };
  }

  async #chooseFirst(spec: ServiceSpecJson, policy: PullPolicy | undefined): Promise<ImageChoice> {
    const tag = imageOf(spec);
    if (policy !== 'never') return this.#resolved(spec, policy);
    const found = await this.#lookups.current(tag, 'nodes');
    if ('name' in found) return { image: found };
    throw new ShoalError(
      'invalid-argument',
      `${spec.Name}: the pull policy does not allow a pull: ${found.problem}. Build or load the image, or deploy with --pull missing`,
    );
  }

  /** Chooses for a tag that `source` already runs. */
  async #chooseAgain(
    tag: string,
    policy: PullPolicy | undefined,
    source: ServiceSpecJson,
    isOwn: boolean,
  ): Promise<ImageChoice> {
    const kept = { image: isOwn ? named(imageOf(source)) : foundImageOf(source) };
    const heldBy = () => this.#heldBy(tag, policy, source);
    if (this.#rules.resolve === 'never') return (await heldBy()) ? kept : { image: named(tag) };
    const current = await this.#lookups.current(tag, policy === 'never' ? 'nodes' : 'digest');
    if ('problem' in current) {
      if (await heldBy()) return kept;
      const usesCopy = imageOf(source).includes('@') || (await this.#isOnNodes(tag));
      return { ...kept, ...current, isRequired: policy === 'always', usesCopy };
    }
    if (digestOfName(current.name) === digestOfName(imageOf(source))) return kept;
    // The user has built or loaded this image, which no policy prevents.
    if (current.isLocal) return { image: current };
    const reason = await heldBy();
    // Nodes can have outdated copies, and the digest of a service that was never pinned is unknown.
    if (reason && (policy === 'never' || !imageOf(source).includes('@'))) return kept;
    if (reason) return { ...kept, heldBy: reason };
    const found = await this.#lookups.resolve(tag);
    return 'name' in found ? { image: found } : { ...kept, ...found, isRequired: true };
  }

  /** Returns why a tag that `source` runs must not be pulled again, if there is a reason. */
  async #heldBy(
    tag: string,
    policy: PullPolicy | undefined,
    source: ServiceSpecJson,
  ): Promise<ImageChoice['heldBy']> {
    if (typeof policy === 'string') return policy === 'always' ? undefined : 'policy';
    if (policy !== undefined) {
      const pulledAtMs = Date.parse(source.Labels?.[IMAGE_PULLED_AT_LABEL] ?? '') || 0;
      const { nowMs } = this.#rules;
      return nowMs !== undefined && nowMs >= pulledAtMs + policy.everyMs ? undefined : 'policy';
    }
    if (officialImageName(tag) === undefined && !databaseOfImage(tag)) return undefined;
    // A service without data stays too, because a job such as pg_dump must match the version of its server.
    for (const user of this.#live.filter((each) => runs(each, tag)))
      if (await this.#hasData(user)) return 'data';
    return undefined;
  }

  async #isOnNodes(tag: string): Promise<boolean> {
    return 'name' in (await this.#lookups.current(tag, 'nodes'));
  }

  /** Data can also be in the container, or in a `VOLUME` for which the service has no mount. */
  async #hasData(spec: ServiceSpecJson): Promise<boolean> {
    const mounts = mountsOf(spec);
    if (mounts.some((mount) => isDataMount(mountOfJson(mount), spec.Labels))) return true;
    if (mounts.length === 0 && databaseOfImage(imageOf(spec))) return true;
    const declared = await this.#lookups.volumes(imageOf(spec));
    const mounted = new Set(mounts.map(({ Target = '' }) => absolutePath('/', Target)));
    return 'paths' in declared && declared.paths.some((at) => !mounted.has(absolutePath('/', at)));
  }

  /** Returns a service that runs a digest of the same tag. It prefers one whose data the service takes over. */
  #sourceOf(spec: ServiceSpecJson): ServiceSpecJson | undefined {
    const dataOf = (one: ServiceSpecJson) =>
      mountsOf(one)
        .filter((mount) => isDataMount(mountOfJson(mount)))
        .map(({ Source }) => Source);
    const users = this.#live.filter(
      (each) => runs(each, imageOf(spec)) && imageOf(each).includes('@'),
    );
    return (
      users.find((each) => dataOf(each).some((source) => dataOf(spec).includes(source))) ??
      users.find((each) => dataOf(each).length > 0) ??
      users[0]
    );
  }

  /** If the lookup fails, the manager tries again when it receives the spec, and returns its own warning. */
  async #resolved(spec: ServiceSpecJson, policy: PullPolicy | undefined): Promise<ImageChoice> {
    const tag = imageOf(spec);
    const unresolved = { image: named(tag) };
    if (this.#rules.resolve === 'never') return unresolved;
    const found = await this.#lookups.resolve(tag);
    if ('name' in found) return { image: found };
    if (policy === 'missing') return unresolved;
    if (await this.#isOnNodes(tag))
      return { ...unresolved, ...found, isRequired: policy === 'always', usesCopy: true };
    // Without a copy on a node, the tasks pull the current image or fail. A task with data stops before that pull.
    const live = this.#live.find(({ Name }) => Name === spec.Name);
    const stopsFirst = live && runsReplicas(live) && (await this.#hasData(live));
    return stopsFirst ? { ...unresolved, unavailable: found.problem } : unresolved;
  }
}

function runsReplicas({ Mode }: ServiceSpecJson): boolean {
  return (Mode.ReplicatedJob ?? Mode.GlobalJob) === undefined && Mode.Replicated?.Replicas !== 0;
}

function foundImageOf(spec: ServiceSpecJson): FoundImage {
  const platforms = (spec.TaskTemplate.Placement?.Platforms ?? []).map(
    ({ Architecture = '', OS = '' }) => ({ architecture: Architecture, os: OS }),
  );
  return { name: imageOf(spec), platforms };
}

/** Returns the services that stay on their digests although their tags have moved. */
export function heldImagesOf(choices: ReadonlyMap<string, ImageChoice>): HeldImage[] {
  return [...choices].flatMap(([service, { image, heldBy }]) =>
    heldBy ? { service, image: withoutDigest(image.name), heldBy } : [],
  );
}

export function withChosenImage(
  spec: ServiceSpecJson,
  choice: ImageChoice | undefined,
): ServiceSpecJson {
  if (choice === undefined) return spec;
  const pinned = withFoundImage(spec, choice.image);
  if (choice.pulledAt === undefined) return pinned;
  return { ...pinned, Labels: { ...pinned.Labels, [IMAGE_PULLED_AT_LABEL]: choice.pulledAt } };
}
