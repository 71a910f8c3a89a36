import {
  digestOfName,
  familiarReference,
  qualifyReference,
  splitReference,
  withoutDigest,
  withTag,
} from '../../../../shared/docker/reference.ts';
import {
  type Node,
  type ReleaseSpec,
  type Service,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { SHIPPED_BLOB_LABEL } from '../../../../shared/labels/names.ts';
import { imagesOfService } from '../../../store/image-keys.ts';
import type { ReadView } from '../../../store/types.ts';

/** An image that a service or a retained release names. `digest` is undefined if the spec has only a tag or an id. */
export type ImageNeed = Readonly<{ name: string; digest: string | undefined; tags: string[] }>;
/** A secret whose shipped files are stored outside the Raft log. */
export type FilesNeed = Readonly<{ name: string; digest: string }>;
export type Needs = Readonly<{ images: readonly ImageNeed[]; files: readonly FilesNeed[] }>;

const IMAGE_ID = /^(sha256:)?[0-9a-f]{12,64}$/;

/** Returns the content that the services need in order to run and to roll back. */
export function needsOf(
  view: Pick<ReadView, 'get'>,
  services: readonly Service[],
  retained: readonly ReleaseSpec[],
): Needs {
  const specs = [
    ...services.flatMap((one) => [one.spec, one.previousSpec, one.workingVersion?.spec]),
    ...retained.map(({ service }) => service),
  ];
  const all = specs.flatMap((spec) => imagesOfService({ spec }));
  const current = services.flatMap(({ spec }) => imagesOfService({ spec }));
  const unpinned = services
    .flatMap(imagesOfService)
    .filter((name) => digestOfName(name) === undefined);
  const images = new Map<string, ImageNeed>();
  const claimed = new Set<string>();
  // A tag names one image. It goes to a service that has nothing but the tag, or else to a current spec.
  for (const name of new Set([...unpinned, ...current, ...all])) {
    const digest = digestOfName(name);
    const need = images.get(digest ?? name) ?? { name, digest, tags: [] };
    images.set(digest ?? name, need);
    const tag = tagOf(name);
    if (tag === undefined || claimed.has(tag)) continue;
    claimed.add(tag);
    need.tags.push(tag);
  }
  const secretIds = specs
    .flatMap((spec) => spec?.task?.container?.secrets ?? [])
    .map(({ secretId }) => secretId);
  const files = [...new Set(secretIds)].flatMap((id) => {
    const { name = '', labels = {} } = view.get('secret', id)?.spec ?? {};
    const hash = labels[SHIPPED_BLOB_LABEL] ?? '';
    return /^[0-9a-f]{64}$/.test(hash) ? [{ name, digest: `sha256:${hash}` }] : [];
  });
  return { images: [...images.values()], files };
}

/** Returns the nodes that have created a container for a service that needs the image, those with running tasks first. */
export function runnersOf(view: ReadView, { name, digest }: ImageNeed): Node[] {
  const isRunning = (state: TaskState) => Number(state === TaskState.RUNNING);
  const ids = view
    .byKey('service', 'image', digest ?? name)
    .flatMap(({ id }) => [...view.tasksOfService(id)])
    .map(({ nodeId, status }) => ({ nodeId, state: status?.state ?? TaskState.NEW }))
    .filter(({ state }) => state >= TaskState.READY && state <= TaskState.FAILED)
    .sort((a, b) => isRunning(b.state) - isRunning(a.state))
    .map(({ nodeId }) => nodeId);
  return [...new Set(ids)].flatMap((id) => view.get('node', id) ?? []);
}

function tagOf(name: string): string | undefined {
  const { tag, digest } = splitReference(name);
  if (IMAGE_ID.test(name) || (digest !== undefined && tag === undefined)) return undefined;
  return familiarReference(qualifyReference(withTag(withoutDigest(name))));
}
