import type { Step } from './plan.ts';
import { type ServiceSpec, STACK_LABEL } from './spec.ts';

/** The Engine API, as far as stacks need it. */
export interface ClusterApi {
  get<T>(path: string): Promise<T>;
  /** Like `get`, but keeps integers beyond 2^53 exact for sending the object back. */
  getForUpdate<T>(path: string): Promise<T>;
  post<T>(path: string, body?: unknown): Promise<T>;
  remove(path: string): Promise<void>;
}

type Warned = Readonly<{ Warnings?: readonly string[] | null }> | undefined;

/** Managers note how an update goes, so that a spec may be older when it is sent than when it was read. */
const ATTEMPTS = 5;

/** Changes an object as it stands now, and never what somebody else changed in between. */
export async function changeObject<
  T extends Readonly<{ Version: { Index: number }; Spec: object }>,
>(
  api: ClusterApi,
  path: string,
  changed: (spec: T['Spec']) => object,
  query = '',
): Promise<Warned> {
  for (let attempt = 1; ; attempt++) {
    const { Version, Spec } = await api.getForUpdate<T>(path);
    try {
      return await api.post(`${path}/update?version=${Version.Index}${query}`, changed(Spec));
    } catch (error) {
      const isOld = error instanceof Error && error.message.includes('out of sequence');
      if (!isOld || attempt === ATTEMPTS) throw error;
    }
  }
}

type Live = Readonly<{ Version: { Index: number }; Spec: ServiceSpec }>;

/** `asksRegistry`: images that are new get the digest that their names have now. */
export async function applyStep(
  api: ClusterApi,
  step: Step,
  asksRegistry: boolean,
): Promise<Warned> {
  const final = (spec: ServiceSpec) => (asksRegistry ? pinned(api, spec) : spec);
  const path = `/services/${encodeURIComponent(step.name)}`;
  switch (step.kind) {
    case 'create-network':
      return api.post('/networks/create', step.network);
    case 'create-secret':
      return api.post('/secrets/create', step.file);
    case 'create-config':
      return api.post('/configs/create', step.file);
    case 'create':
      return api.post('/services/create', await final(step.spec));
    case 'update': {
      const { Spec } = await api.getForUpdate<Live>(path);
      const image = Spec.TaskTemplate.ContainerSpec?.Image;
      const next = step.change(Spec);
      const isNew = next.TaskTemplate.ContainerSpec?.Image !== image;
      const { TaskTemplate } = isNew ? await final(next) : next;
      return changeObject<Live>(api, path, (spec) => {
        const wanted = step.change(spec);
        return isNew ? { ...wanted, TaskTemplate } : wanted;
      });
    }
    case 'remove':
      await api.remove(path);
      return undefined;
  }
}

async function pinned(api: ClusterApi, spec: ServiceSpec): Promise<ServiceSpec> {
  const found = await findImage(api, spec.TaskTemplate.ContainerSpec?.Image ?? '');
  return found === undefined ? spec : withFoundImage(spec, found);
}

type Platform = Readonly<{ architecture?: string; os?: string }>;

export type FoundImage = Readonly<{ name: string; platforms: readonly Platform[] }>;

/** The image that a name stands for now, with its digest; undefined for a name that has one, and where nobody knows it. */
export async function findImage(
  api: ClusterApi,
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

/** As docker pins it: all tasks run the same, on hosts that can. */
export function withFoundImage(spec: ServiceSpec, { name, platforms }: FoundImage): ServiceSpec {
  const { ContainerSpec, Placement } = spec.TaskTemplate;
  // Hosts name the variants of arm in other words.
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

/** The query that lists what belongs to a stack. */
export function ofStack(stack: string): string {
  return `filters=${encodeURIComponent(JSON.stringify({ label: [`${STACK_LABEL}=${stack}`] }))}`;
}

/** Removes a stack's services, then what only they used; `tell` gets each one's kind and name. False: there is no such stack. */
export async function removeStack(
  api: ClusterApi,
  stack: string,
  tell: (what: string) => void = () => undefined,
): Promise<boolean> {
  let isThere = false;
  for (const kind of ['service', 'secret', 'config', 'network']) {
    for (const { ID, Id, Name, Spec } of await api.get<readonly Named[]>(
      `/${kind}s?${ofStack(stack)}`,
    )) {
      isThere = true;
      tell(`${kind} ${Spec?.Name ?? Name}`);
      await api.remove(`/${kind}s/${ID ?? Id}`);
    }
  }
  return isThere;
}
