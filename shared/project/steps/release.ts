// Submits the steps of a deployment as a release, and compares releases.

import type { GitSourceJson } from '../../docker/api/git.ts';
import type {
  CreatedReleaseJson,
  PlanFactsJson,
  ReleaseCheckJson,
  ReleaseJson,
  StackSourceJson,
} from '../../docker/api/release.ts';
import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import type { ServiceJson } from '../../docker/api/swarm.ts';
import type { VolumeContentJson } from '../../docker/api/volume-replacement.ts';
import type { Need } from '../compose/stack.ts';
import type { Finding } from '../plan/findings.ts';
import type { SkippedInput } from '../verdict/inputs.ts';
import type { ClusterApi } from './apply.ts';
import { readTogether } from './read-together.ts';
import type { Step } from './steps.ts';

export type ReleaseRequest = Readonly<{
  /** Only the steps that change services are submitted. The caller applies the others first. */
  steps: readonly Step[];
  /** The services that must be ready, in addition to the changed ones. */
  services: readonly string[];
  needs: readonly Need[];
  /** The files to store with the release. */
  source?: StackSourceJson | undefined;
  conversions?: readonly VolumeContentJson[];
  skipped?: readonly SkippedInput[];
  /** The number of the release that the steps were computed from, or 0. The managers refuse the request after a later one. */
  afterRelease?: number | undefined;
  /** Whether the steps remove all services other than `services`. The managers refuse the request if another one exists. */
  prunes?: boolean | undefined;
  note?: string | undefined;
  atomic?: boolean | undefined;
  allowDowntime?: boolean | undefined;
  allowSharedVolumes?: boolean | undefined;
  plan?: PlanFields | undefined;
  /** If undefined, the managers use a default that leaves time for the `pre_start` steps. */
  timeoutMs?: number | undefined;
  /** 0 makes the stack permanent. If undefined, the stack keeps its expiry. */
  expiresInMs?: number | undefined;
  /** With `expiresInMs`, the expiry also deletes the stack's own volumes. */
  expiresVolumes?: boolean | undefined;
  /** Returns the credentials for an image's registry. */
  loginFor?: (image: string) => Promise<string | undefined>;
}>;

/** The fields with which the managers check a release as the client has. */
export type PlanFields = Readonly<{
  allowDestructive: boolean;
  keepData?: boolean | undefined;
  /** The plan that the user has seen. With `keepData`, it names the anonymous volumes that the managers cannot see. */
  findings?: readonly Finding[] | undefined;
  /** The cluster volumes that the files declare without `external`. */
  ownVolumes: readonly string[];
  /** The env files that have supplied the variables. `PlanFactsJson.EnvFiles` returns them to the next deployment. */
  envFiles?: readonly string[] | undefined;
  /** Whether the release edits the stored files. */
  isEdit?: boolean | undefined;
  /** Whether the edit only applies the stored values, so that the stack keeps its commit. */
  appliesValues?: boolean | undefined;
}>;

/** The managers' report on a release that is not recorded yet. */
export type ReleaseCheck = Readonly<{
  refusals: readonly string[];
  warnings: readonly string[];
  /** The input of `factsOfJson`. Undefined without `ReleaseRequest.plan`. */
  facts?: PlanFactsJson | undefined;
}>;

const NOTHING_FOUND: ReleaseCheck = { refusals: [], warnings: [] };
const MAX_LISTED_SERVICES = 3;

export const stackPath = (stack: string): string => `/stacks/${encodeURIComponent(stack)}`;

/** Returns the Git branch that a stack follows. */
export async function followedBranch(
  api: Pick<ClusterApi, 'get'>,
  stack: string,
): Promise<GitSourceJson | undefined> {
  return (await api.get<GitSourceJson[]>('/git')).find(({ Stack }) => Stack === stack);
}

export function changesService({ kind }: Step): boolean {
  return kind === 'create' || kind === 'update' || kind === 'remove';
}

/** Records a release, which the leader then executes. */
export async function submitRelease(
  api: Pick<ClusterApi, 'getForUpdate' | 'post'>,
  stack: string,
  request: ReleaseRequest,
): Promise<CreatedReleaseJson> {
  const { afterRelease, prunes } = request;
  const query = new URLSearchParams({
    ...(afterRelease !== undefined && { after: String(afterRelease) }),
    ...(prunes && { prune: '1' }),
  });
  const path = `${stackPath(stack)}/releases${query.size > 0 ? `?${query}` : ''}`;
  return api.post(path, await bodyOf(api, request));
}

/**
 * Returns the reasons why a release would be refused because of its data or its availability groups, and its warnings.
 * Its other objects need not exist yet.
 */
export async function checkRelease(
  api: Pick<ClusterApi, 'getForUpdate' | 'post'>,
  stack: string,
  request: Pick<
    ReleaseRequest,
    'steps' | 'services' | 'expiresInMs' | 'allowSharedVolumes' | 'allowDowntime' | 'plan'
  >,
): Promise<ReleaseCheck> {
  const body = await bodyOf(api, { ...request, needs: [] });
  const hasMounts = body.Changes.some(
    ({ Spec }) => Spec?.TaskTemplate.ContainerSpec?.Mounts?.length,
  );
  if (request.plan ? body.Changes.length === 0 : !hasMounts) return NOTHING_FOUND;
  const { Refusals, Warnings, Facts } = await api.post<ReleaseCheckJson>(
    `${stackPath(stack)}/check`,
    body,
  );
  return { refusals: Refusals, warnings: Warnings, facts: Facts };
}

async function bodyOf(
  api: Pick<ClusterApi, 'getForUpdate'>,
  { steps, services, needs, loginFor, ...options }: ReleaseRequest,
) {
  const Changes = [];
  const changing = steps.filter(changesService);
  const specs = await readTogether(changing, (step) => specAfter(api, step));
  for (const [index, step] of changing.entries()) {
    const Spec = specs[index];
    const RegistryAuth = Spec && (await loginFor?.(Spec.TaskTemplate.ContainerSpec?.Image ?? ''));
    Changes.push({ Action: step.kind, Name: step.name, Spec, RegistryAuth });
  }
  return {
    Changes,
    Watch: services,
    Needs: needs.map(({ service, on, until, isOptional }) => ({
      Service: service,
      On: on,
      Until: until,
      Optional: isOptional,
    })),
    Source: options.source,
    Note: options.note,
    Atomic: options.atomic,
    TimeoutMs: options.timeoutMs,
    ExpiresInMs: options.expiresInMs,
    ...(options.expiresVolumes && { ExpiresVolumes: true }),
    ...(options.conversions?.length && { Conversions: options.conversions }),
    ...(options.skipped?.length && {
      Skipped: options.skipped.map(({ service, kind, name, result, reason }) => ({
        Service: service,
        Kind: kind,
        Names: [name],
        Result: result,
        Reason: reason,
      })),
    }),
    ...(options.allowDowntime && { AllowDowntime: true }),
    ...(options.allowSharedVolumes && { AllowSharedVolumes: true }),
    ...(options.plan && {
      AllowDestructive: options.plan.allowDestructive,
      ...(options.plan.keepData && {
        KeepData: true,
        AnonymousVolumes: anonymousVolumes(options.plan.findings),
      }),
      OwnVolumes: options.plan.ownVolumes,
      EnvFiles: options.plan.envFiles,
      Edit: options.plan.isEdit,
      ...(options.plan.appliesValues && { AppliesValues: true }),
    }),
  };
}

function anonymousVolumes(findings: readonly Finding[] = []) {
  return findings.flatMap((one) =>
    one.code === 'data-carried' && one.from.kind === 'temporary'
      ? { Service: one.service, Path: one.path }
      : [],
  );
}

async function specAfter(
  api: Pick<ClusterApi, 'getForUpdate'>,
  step: Step,
): Promise<ServiceSpecJson | undefined> {
  if (step.kind === 'create') return step.spec;
  if (step.kind !== 'update') return undefined;
  const { Spec } = await api.getForUpdate<ServiceJson>(
    `/services/${encodeURIComponent(step.name)}`,
  );
  return step.change(Spec);
}

/** Summarizes the changes of a release for its row in the history. */
export function changesText(release: ReleaseJson): string {
  const transfers = new Set(
    release.Transfers?.map(({ Kind, From, To }) =>
      Kind === 'copy' ? `copy ${From} to ${To}` : `convert ${From} to ${To}`,
    ),
  );
  const listed =
    transfers.size > MAX_LISTED_SERVICES ? [`${transfers.size} transfers of data`] : transfers;
  return [servicesText(release), ...listed].filter(Boolean).join('; ') || 'none';
}

function servicesText({ Stack, Kind, RollbackTo, Services }: ReleaseJson): string {
  if (Kind === 'baseline') return 'existing services';
  const target = RollbackTo ? ` to ${RollbackTo}` : '';
  if (Kind !== 'deploy') return `${Kind === 'undo' ? 'automatic ' : ''}rollback${target}`;
  const names = Services.filter(({ Action }) => Action !== 'keep').map(({ Name }) =>
    Name.startsWith(`${Stack}_`) ? Name.slice(Stack.length + 1) : Name,
  );
  if (names.length > MAX_LISTED_SERVICES) return `${names.length} services`;
  return names.join(', ');
}
