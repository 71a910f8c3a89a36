import {
  familiarName,
  familiarReference,
  familiarRepository,
  parseReference,
  type Reference,
} from '../../shared/docker/reference.ts';
import { ShoalError } from '../../shared/errors.ts';
import { ReasonError } from '../../shared/reasons/error.ts';
import { HOLD } from '../../shared/rpc/image-protocol.ts';
import type { ImageUser } from './types.ts';

/** An image name in containerd and the image that it refers to. */
export type NamedImage = Readonly<{
  name: string;
  targetDigest: string;
  imageId: string;
  /**
   * Whether the image was pulled from the registry that `name` refers to. If so, `repository@digest` also refers to the
   * image.
   */
  pulled: boolean;
  /** Set if the name was created for a deployment. It is `pending` until that deployment has been submitted. */
  disposal?: 'pending' | 'deployed';
  /** Set if the name was created for the second copy of an image from a registry. */
  isSpare?: true;
}>;

const DANGLING = 'dangling@';

/** Returns the placeholder name that keeps an untagged image from being garbage collected until it is removed. */
export function danglingName(targetDigest: string): string {
  return `${DANGLING}${targetDigest}`;
}

/** Returns the placeholder name that keeps an image while a service needs it. `key` is a key of `NeededImages`. */
export function holdName(key: string): string {
  return `${HOLD}${key}`;
}

/** Returns the key in the name of a hold, or undefined for any other name. */
export function holdKeyOf(name: string): string | undefined {
  return name.startsWith(HOLD) ? name.slice(HOLD.length) : undefined;
}

/** Reports whether a name only keeps its image from being garbage collected. Users never see such a name. */
export function isPlaceholder(name: string): boolean {
  return name.startsWith(DANGLING) || name.startsWith(HOLD);
}

/** Reports whether a service needs the image. */
export function isHeld(imageId: string, all: readonly NamedImage[]): boolean {
  return all.some((each) => each.imageId === imageId && each.name.startsWith(HOLD));
}

export type Names = Readonly<{ tags: readonly string[]; repoDigests: readonly string[] }>;

/** Reports whether an image has no names, or at least one name that did not come from a registry. */
export function isLocallyCreated(imageId: string, all: readonly NamedImage[]): boolean {
  const own = all.filter((each) => each.imageId === imageId && !isPlaceholder(each.name));
  return own.length === 0 || own.some(({ pulled }) => !pulled);
}

/** Returns all names of an image as `docker images` shows them. */
export function namesOf(imageId: string, all: readonly NamedImage[]): Names {
  const tags = new Set<string>();
  const repoDigests = new Set<string>();
  for (const { name, imageId: id, targetDigest, pulled } of all) {
    if (id !== imageId || isPlaceholder(name)) continue;
    const reference = parseReference(name);
    if (reference.digest === undefined) tags.add(familiarName(reference));
    if (reference.digest !== undefined || pulled) {
      repoDigests.add(`${familiarRepository(reference)}@${targetDigest}`);
    }
  }
  return { tags: [...tags].sort(), repoDigests: [...repoDigests].sort() };
}

/**
 * Looks up an image by name, digest, id or id prefix. Names take precedence over ids. Returns undefined if nothing
 * matches, and throws `invalid-argument` for an ambiguous prefix.
 */
export function findImage(nameOrId: string, all: readonly NamedImage[]): NamedImage | undefined {
  const id = nameOrId.startsWith('sha256:') ? nameOrId.slice('sha256:'.length) : nameOrId;
  const byId = (prefix: string) => all.filter(({ imageId }) => imageId.startsWith(prefix));
  if (/^[0-9a-f]{64}$/.test(id)) {
    // Also match the manifest digest, because build clients can use it as the image id after a push.
    return (
      byId(`sha256:${id}`)[0] ?? all.find(({ targetDigest }) => targetDigest === `sha256:${id}`)
    );
  }
  const named = nameOrId.startsWith('sha256:') ? undefined : findNamed(nameOrId, all);
  if (named !== undefined || !/^[0-9a-f]+$/.test(id)) return named;
  const found = byId(`sha256:${id}`);
  if (new Set(found.map(({ imageId }) => imageId)).size > 1) {
    throw new ShoalError('invalid-argument', `multiple IDs found with provided prefix: ${id}`);
  }
  return found[0];
}

function findNamed(raw: string, all: readonly NamedImage[]): NamedImage | undefined {
  const wanted = parseReference(raw);
  return all.find(({ name, targetDigest }) => {
    if (isPlaceholder(name)) return false;
    const reference = parseReference(name);
    if (reference.domain !== wanted.domain || reference.path !== wanted.path) return false;
    // If the reference has a digest, its tag is ignored.
    if (wanted.digest !== undefined) return targetDigest === wanted.digest;
    return reference.digest === undefined && reference.tag === (wanted.tag ?? 'latest');
  });
}

/** Returns the error "No such image: x:tag", which the docker CLI and `docker service ps` show. */
export function noSuchImage(nameOrId: string, cause?: unknown): ShoalError {
  return new ReasonError(
    'not-found',
    { code: 'image-missing', image: displayName(nameOrId) },
    { cause },
  );
}

/** Returns the same error as `noSuchImage`, followed by the error of the pull. */
export function notPulled(reference: string, cause: ShoalError): ShoalError {
  const image = displayName(reference);
  return new ReasonError(
    cause.code,
    { code: 'image-missing', image, error: cause.message },
    { cause },
  );
}

function displayName(nameOrId: string): string {
  if (nameOrId.startsWith('sha256:') || /^[0-9a-f]{64}$/.test(nameOrId)) return nameOrId;
  try {
    return familiarReference(parseReference(nameOrId));
  } catch {
    return nameOrId;
  }
}

/**
 * Resolves one argument of `docker save` to images and the tags to save them under. A repository selects all of its
 * tags, and an id or digest selects one untagged image. Throws `not-found`.
 */
export function savedNames(
  nameOrId: string,
  all: readonly NamedImage[],
): readonly Readonly<{ found: NamedImage; tag: string | undefined }>[] {
  const found = findImage(nameOrId, all);
  const isId = found !== undefined && !isReferenceTo(nameOrId, found);
  if (isId || /^(sha256:|[0-9a-f]{64}$)/.test(nameOrId)) {
    if (found === undefined) throw noSuchImage(nameOrId);
    return [{ found, tag: undefined }];
  }
  const wanted = parseReference(nameOrId);
  const tagged = all.flatMap((each) => {
    if (isPlaceholder(each.name)) return [];
    const reference = parseReference(each.name);
    const { domain, path, tag, digest } = reference;
    const isWanted =
      domain === wanted.domain &&
      path === wanted.path &&
      digest === undefined &&
      (wanted.tag === undefined || wanted.tag === tag);
    return isWanted ? [{ found: each, tag: familiarName(reference) }] : [];
  });
  if (wanted.digest === undefined && tagged.length > 0) return tagged;
  if (found === undefined) throw noSuchImage(nameOrId);
  return [{ found, tag: undefined }];
}

/** The effects of removing a name or id. */
export type Removal = Readonly<{
  /** The containerd names to delete. */
  names: readonly string[];
  /** The names to report to the user as untagged. */
  untagged: readonly string[];
  /** Whether the image itself is deleted. Otherwise it remains under its other names or as a dangling image. */
  deletes: boolean;
  keepDangling: boolean;
}>;

/**
 * Applies Docker's rules for `docker rmi`. `container` is a container that uses the image, if any. Throws
 * `failed-precondition` with Docker's message if the removal requires `force` or cannot be forced. An image that a
 * service needs can lose its tags, but is never deleted.
 */
export function planRemoval(
  nameOrId: string,
  found: NamedImage,
  all: readonly NamedImage[],
  options: Readonly<{ force: boolean; container: ImageUser | undefined }>,
): Removal {
  const { force, container } = options;
  const own = all.filter(({ imageId, name }) => imageId === found.imageId && !holdKeyOf(name));
  const isNeeded = isHeld(found.imageId, all);
  const short = found.imageId.slice('sha256:'.length, 'sha256:'.length + 12);
  const byName = isReferenceTo(nameOrId, found);
  if (byName) {
    const removed = removedNames(nameOrId, found, own);
    const untagged = removed.map((name) => familiarName(parseReference(name)));
    // If the image has other names, it remains. The placeholder name of an untagged image does not count.
    if (own.some(({ name }) => !isPlaceholder(name) && !removed.includes(name))) {
      return { names: removed, untagged, deletes: false, keepDangling: false };
    }
    if (container !== undefined && !force) {
      throw conflict(
        `unable to remove repository reference "${nameOrId}" (must force) - container ${container.id.slice(0, 12)} is using its referenced image ${short}`,
      );
    }
    const repoDigest = `${familiarRepository(parseReference(found.name))}@${found.targetDigest}`;
    if (found.pulled && !untagged.includes(repoDigest)) untagged.push(repoDigest);
    const inUse = container !== undefined || isNeeded;
    return {
      names: own.map(({ name }) => name).filter((name) => !(inUse && isPlaceholder(name))),
      untagged,
      deletes: !inUse,
      keepDangling: inUse,
    };
  }
  if (container !== undefined && (container.isRunning || !force)) {
    const [why, state] = container.isRunning
      ? ['cannot be forced', 'running']
      : ['must be forced', 'stopped'];
    throw conflict(
      `unable to delete ${short} (${why}) - image is being used by ${state} container ${container.id.slice(0, 12)}`,
    );
  }
  if (isNeeded) {
    throw conflict(
      `unable to delete ${short} (cannot be forced) - image is being used by the current or previous spec of a service, or by a release of a stack`,
    );
  }
  const named = own
    .filter(({ name }) => !isPlaceholder(name))
    .map(({ name }) => parseReference(name));
  const repositories = new Set(named.map(familiarRepository));
  if (!force && (repositories.size > 1 || tagsOf(named).length > 1)) {
    throw conflict(
      `unable to delete ${short} (must be forced) - image is referenced in multiple repositories`,
    );
  }
  const { tags, repoDigests } = namesOf(found.imageId, all);
  const isUsed = container !== undefined;
  return {
    names: own.map(({ name }) => name).filter((name) => !(isUsed && isPlaceholder(name))),
    untagged: [...tags, ...repoDigests],
    deletes: !isUsed,
    keepDangling: isUsed,
  };
}

/**
 * Returns the containerd image names to delete when a reference is removed. As in dockerd, removing an image's last tag
 * in a repository also removes its `repository@digest` names there. `own` holds all names of the image.
 */
function removedNames(raw: string, found: NamedImage, own: readonly NamedImage[]): string[] {
  const wanted = parseReference(raw);
  const inRepository = own
    .filter(({ name }) => !isPlaceholder(name))
    .map(({ name }) => ({ name, ...parseReference(name) }))
    .filter(({ domain, path }) => domain === wanted.domain && path === wanted.path);
  if (wanted.digest !== undefined) {
    // A reference by digest also matches the image's tags, so prefer its `repository@digest` name if it has one.
    return [inRepository.find(({ digest }) => digest === wanted.digest)?.name ?? found.name];
  }
  const others = inRepository.filter(({ name }) => name !== found.name);
  const isLastTag = others.every(({ digest }) => digest !== undefined);
  return [found.name, ...(isLastTag ? others.map(({ name }) => name) : [])];
}

function isReferenceTo(nameOrId: string, found: NamedImage): boolean {
  if (isPlaceholder(found.name) || nameOrId.startsWith('sha256:')) return false;
  if (/^[0-9a-f]{64}$/.test(nameOrId)) return false;
  return findNamed(nameOrId, [found]) !== undefined;
}

function tagsOf(references: readonly Reference[]): readonly Reference[] {
  return references.filter(({ digest }) => digest === undefined);
}

function conflict(message: string): ShoalError {
  return new ShoalError('failed-precondition', `conflict: ${message}`);
}
