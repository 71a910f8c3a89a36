import { retryConflicts } from '../../async/retry-conflicts.ts';
import type { Checked } from '../../checked.ts';
import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import type { ServiceJson } from '../../docker/api/swarm.ts';
import { messageOf } from '../../errors.ts';
import { STACK_LABEL } from '../../labels/names.ts';
import { isOutsideError } from '../../reasons/outside.ts';
import { requestReason } from '../../reasons/read.ts';
import { reasonText } from '../../reasons/text.ts';
import type { Step } from './steps.ts';

/** The subset of the Engine API that stack operations use. */
export interface ClusterApi {
  get<T>(path: string): Promise<T>;
  /** Sends one request that ends at `deadline`, and returns the reason if it fails. */
  tryGet<T>(path: string, deadline: AbortSignal): Promise<Checked<T>>;
  /** Like `get`, but keeps integers beyond 2^53 exact for sending the object back. */
  getForUpdate<T>(path: string): Promise<T>;
  post<T>(path: string, body?: unknown): Promise<T>;
  remove(path: string): Promise<void>;
}

type Warned = Readonly<{ Warnings?: readonly string[] | null }> | undefined;

/**
 * Updates an object based on its current version and retries on a conflict, so that a concurrent change is never
 * overwritten.
 */
export async function changeObject<
  T extends Readonly<{ Version: { Index: number }; Spec: object }>,
>(
  api: ClusterApi,
  path: string,
  changed: (spec: T['Spec']) => object,
  query = '',
): Promise<Warned> {
  // Managers record rollout progress in a service, so its version can change between a read and a write.
  const isConflict = (error: unknown) => isOutsideError('out-of-sequence', messageOf(error));
  return await retryConflicts(
    async () => {
      const { Version, Spec } = await api.getForUpdate<T>(path);
      return await api.post(`${path}/update?version=${Version.Index}${query}`, changed(Spec));
    },
    { isConflict },
  );
}

/** Applies one step. With `queriesRegistry`, new or changed images are pinned to their current digest. */
export async function applyStep(
  api: ClusterApi,
  step: Step,
  queriesRegistry: boolean,
): Promise<Warned> {
  const final = (spec: ServiceSpecJson) => (queriesRegistry ? pinned(api, spec) : spec);
  const path = `/services/${encodeURIComponent(step.name)}`;
  switch (step.kind) {
    case 'create-network':
      return api.post('/networks/create', step.network);
    case 'create-secret':
      return api.post('/secrets/create', step.file);
    case 'create-config':
      return api.post('/configs/create', step.file);
    case 'create-volume':
      return api.post('/volumes/create', step.volume);
    case 'expand-volume':
    case 'limit-volume':
      return api.post(`/volumes/${encodeURIComponent(step.name)}/expand`, {
        [step.kind === 'expand-volume' ? 'RequiredBytes' : 'LimitBytes']: step.bytes,
      });
    case 'create':
      return api.post('/services/create', await final(step.spec));
    case 'update': {
      const { Spec } = await api.getForUpdate<ServiceJson>(path);
      const image = Spec.TaskTemplate.ContainerSpec?.Image;
      const next = step.change(Spec);
      const isNew = next.TaskTemplate.ContainerSpec?.Image !== image;
      const { TaskTemplate } = isNew ? await final(next) : next;
      return changeObject<ServiceJson>(api, path, (spec) => {
        const wanted = step.change(spec);
        return isNew ? { ...wanted, TaskTemplate } : wanted;
      });
    }
    case 'remove':
      await api.remove(path);
      return undefined;
  }
}

async function pinned(api: ClusterApi, spec: ServiceSpecJson): Promise<ServiceSpecJson> {
  const found = await findImage(api, spec.TaskTemplate.ContainerSpec?.Image ?? '');
  return found === undefined ? spec : withFoundImage(spec, found);
}

type Platform = Readonly<{ architecture?: string; os?: string }>;

export type FoundImage = Readonly<{ name: string; platforms: readonly Platform[] }>;

/**
 * Resolves an image name to its current digest. Returns undefined if the name already has a digest or the lookup fails.
 */
export async function findImage(
  api: Pick<ClusterApi, 'get'>,
  image: string,
  onError: (error: unknown) => void = () => undefined,
): Promise<FoundImage | undefined> {
  if (image.includes('@')) return undefined;
  type Answer = Readonly<{
    Descriptor?: { digest?: string };
    Platforms?: readonly Platform[] | null;
  }>;
  const { Descriptor, Platforms } = await api
    .get<Answer>(`/distribution/${image}/json`)
    .catch((error: unknown): Answer => {
      onError(error);
      return {};
    });
  if (Descriptor?.digest === undefined) return undefined;
  return { name: `${image}@${Descriptor.digest}`, platforms: Platforms ?? [] };
}

/** Pins the image digest and its platforms as docker does, so that all tasks run the same image on compatible nodes. */
export function withFoundImage(
  spec: ServiceSpecJson,
  { name, platforms }: FoundImage,
): ServiceSpecJson {
  const { ContainerSpec, Placement } = spec.TaskTemplate;
  // Omit the architecture for arm, because nodes report its variants under different names.
  const Platforms = platforms.map(({ architecture = '', os = '' }) => ({
    ...(architecture !== 'arm' && { Architecture: architecture }),
    OS: os,
  }));
  return {
    ...spec,
    TaskTemplate: {
      ...spec.TaskTemplate,
      ContainerSpec: { ...ContainerSpec, Image: name },
      ...(platforms.length > 0 && { Placement: { ...Placement, Platforms } }),
    },
  };
}

type Named = Readonly<{
  ID?: string;
  Id?: string;
  Name?: string;
  Spec?: Readonly<{ Name: string }>;
}>;

/** Returns the query string that filters objects by stack. */
export function ofStack(stack: string): string {
  return `filters=${encodeURIComponent(JSON.stringify({ label: [`${STACK_LABEL}=${stack}`] }))}`;
}

/**
 * Removes a stack's releases and services, then its secrets, configs and networks. `report` receives the kind and name of each
 * object. Volumes are kept, and `keep` receives the reason for each secret that stays with them or with a setting of
 * the cluster. Returns false if the stack does not exist.
 */
export async function removeStack(
  api: ClusterApi,
  stack: string,
  report: (message: string) => void = () => undefined,
  keep: (reason: string) => void = () => undefined,
): Promise<boolean> {
  // This comes first, because a release in progress would create services again.
  let exists = await removeReleases(api, stack);
  for (const kind of ['service', 'secret', 'config', 'network']) {
    for (const { ID, Id, Name, Spec } of await api.get<readonly Named[]>(
      `/${kind}s?${ofStack(stack)}`,
    )) {
      exists = true;
      report(`${kind} ${Spec?.Name ?? Name}`);
      await api.remove(`/${kind}s/${ID ?? Id}`).catch((error: unknown) => {
        const reason = requestReason(error);
        if (reason?.code !== 'secret-retained') throw error;
        keep(reasonText(reason));
      });
    }
  }
  return exists;
}

/** Removes the history of a stack, and reports whether there was one. */
async function removeReleases(api: ClusterApi, stack: string): Promise<boolean> {
  const path = `/stacks/${encodeURIComponent(stack)}/releases`;
  const releases = await api.get<readonly unknown[]>(path);
  if (releases.length === 0) return false;
  await api.remove(path);
  return true;
}
