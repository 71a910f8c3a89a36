import { messageOf } from '../../../../shared/errors.ts';
import type {
  ListRequest,
  PlanServiceRequest,
  ServiceStatusCount,
  UpdateRequest,
} from '../../../../shared/gen/shoal/v1/control.ts';
import {
  Service,
  type ServiceSpec,
  type StoreObject,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { isObject } from '../../../../shared/json/fields.ts';
import { effectiveAutoscale } from '../../../../shared/model/autoscale/labels.ts';
import {
  hasSeveralWorkers,
  startsListenersFirst,
} from '../../../../shared/model/http/update-order.ts';
import { endpointWarnings } from '../../../../shared/model/network/endpoint-options.ts';
import { hasListened } from '../../../../shared/model/service/readiness.ts';
import { labelWarnings } from '../../../../shared/model/service/service-labels.ts';
import { isWanted } from '../../../../shared/model/service/task-state.ts';
import { checkTemplates } from '../../../containers/common/task-template.ts';
import {
  type Call,
  empty,
  HttpError,
  isTrue,
  json,
  jsonText,
  type Reply,
} from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { autoscaleStatusJson } from '../json/autoscaling.ts';
import { orNull } from '../json/meta.ts';
import { explanationJson, planJson } from '../json/placement.ts';
import { serviceJson, serviceSpec } from '../json/service.ts';
import { withStoredParts, withUpdateConfigs } from '../json/service-defaults.ts';
import { JsonCache } from '../lists/json-cache.ts';
import { joinElements, jsonList } from '../lists/json-list.ts';
import { headOf } from '../lists/list-chunk.ts';
import { sharedCache } from '../lists/shared-cache.ts';
import { type Filters, parseFilters, valuesIn } from '../query/filters.ts';
import { autoscaleWarnings } from '../services/autoscale-warnings.ts';
import { type PinnedSpec, withPinnedImage } from '../services/cluster-image.ts';
import { addedHostNames } from '../services/host-name-warnings.ts';
import { ignoredSettingWarnings, withoutIgnoredSettings } from '../services/ignored-settings.ts';
import { keptAddressWarnings } from '../services/port-warnings.ts';
import { asRequested, comparesImages } from '../services/requested-image.ts';
import { rollbackWarnings } from '../services/rollback-warnings.ts';
import { checkVersionGates } from '../version-gates.ts';
import { versionOf, withDeadline } from './common.ts';
import { dnsWarnings } from './dns-warnings.ts';
import { HostPortCheck } from './host-ports.ts';
import { proxyWarnings } from './proxy-warnings.ts';

type Deps = Pick<
  EngineDeps,
  'access' | 'clock' | 'hostListeners' | 'images' | 'log' | 'membership' | 'resolveName'
>;

/** Short timeout for the autoscaling status, which is an optional part of the response. */
const STATUS_TIMEOUT_MS = 1_000;
const SERVICE_FILTERS = ['id', 'name', 'label', 'mode', 'runtime'];

export function serviceRoutes(deps: Deps): Route[] {
  const cacheOf = sharedCache(() => new JsonCache((service: Service) => serviceJson(service)));
  return [
    ['GET /services', (call) => list(deps, cacheOf(call.caller), call)],
    ['POST /services/create', (call) => create(deps, call)],
    ['GET /services/{id}', (call) => inspect(deps, cacheOf(call.caller), call)],
    ['POST /services/{id}/update', (call) => update(deps, call)],
    // The rollout, rebalance, volume-move, explain and plan routes are not in Docker's API.
    ['POST /services/{id}/rollout', (call) => changeRollout(deps, call)],
    ['POST /services/{id}/rebalance', (call) => rebalance(deps, call)],
    ['POST /services/{id}/volume-move', (call) => moveVolume(deps, call)],
    ['GET /services/{id}/explain', (call) => explain(deps, call)],
    ['POST /services/plan', (call) => planCreate(deps, call)],
    ['POST /services/{id}/plan', (call) => planUpdate(deps, call)],
    ['DELETE /services/{id}', (call) => remove(deps, call)],
  ];
}

async function list(deps: Deps, rendered: JsonCache<Service>, call: Call): Promise<Reply> {
  const filters = parseFilters(call.query, SERVICE_FILTERS);
  const withStatus = isTrue(call.query.get('status'));
  const control = deps.access.control(call.caller, call.reads);
  const runtimes = valuesIn(filters, 'runtime');
  if (runtimes.length > 0 && !runtimes.includes('container')) return json([]);
  const request = { ...serviceListRequest(filters), withStatus };
  return jsonList(control.listParts('service', request, call.signal), (part) => {
    const texts = part.entries.map((entry, i) => {
      const text = rendered.text(headOf(entry), () => part.decode(entry));
      const status = part.serviceStatus[i];
      return status === undefined ? text : withField(text, statusField(status));
    });
    return joinElements(texts);
  });
}

function statusField(status: ServiceStatusCount): string {
  return `"ServiceStatus":${JSON.stringify({
    RunningTasks: status.runningTasks,
    DesiredTasks: status.desiredTasks,
    CompletedTasks: status.completedTasks,
  })}`;
}

/** Appends a field to a serialized JSON object. */
function withField(text: Buffer, field: string): Buffer {
  return Buffer.concat([text.subarray(0, -1), Buffer.from(`,${field}}`)]);
}

const MODE_NAMES = ['replicated', 'global', 'replicated-job', 'global-job'];

export function serviceListRequest(filters: Filters): Partial<ListRequest> {
  const modes = valuesIn(filters, 'mode');
  const unknown = modes.find((mode) => !MODE_NAMES.includes(mode));
  if (unknown !== undefined) throw new HttpError(400, `invalid filter 'mode=${unknown}'`);
  return {
    ids: valuesIn(filters, 'id'),
    names: valuesIn(filters, 'name'),
    labels: valuesIn(filters, 'label'),
    modes,
  };
}

async function inspect(deps: Deps, rendered: JsonCache<Service>, call: Call): Promise<Reply> {
  const control = deps.access.control(call.caller, call.reads);
  const service = await control.get('service', call.params.id ?? '', call.signal);
  const status = await autoscaleStatus(deps, service, call);
  // Terraform also reports a change for an update config that it did not send.
  const plain = service.automaticOrder ? { ...service, automaticOrder: undefined } : service;
  const insertDefaults = isTrue(call.query.get('insertDefaults'));
  // Docker's CLI requests the defaults whenever it prints a service, and omits them when it updates one.
  const isForUpdate = !insertDefaults && call.headers['user-agent']?.startsWith('Docker-Client/');
  const editable = isForUpdate ? withUpdateConfigs(service) : service;
  const shown = comparesImages(call) ? asRequested(plain) : editable;
  if (insertDefaults || shown !== service) {
    return json({
      ...serviceJson(
        insertDefaults && !call.hasVersion ? withEndpointSpec(shown) : shown,
        insertDefaults,
        insertDefaults && !comparesImages(call) && (await toleratesSecondTask(deps, service, call)),
      ),
      ...(status && { AutoscaleStatus: status }),
    });
  }
  const text = rendered.serialize(service);
  return jsonText(
    status === undefined ? text : withField(text, `"AutoscaleStatus":${JSON.stringify(status)}`),
  );
}

/**
 * Reports whether a service has several workers, or a task that has listened on a port. The tasks are read only if that
 * decides the default order.
 */
async function toleratesSecondTask(deps: Deps, service: Service, call: Call): Promise<boolean> {
  if (![false, true].some((isRollback) => startsListenersFirst(service, isRollback))) return false;
  if (service.spec !== undefined && hasSeveralWorkers(service.spec)) return true;
  const control = deps.access.control(call.caller, call.reads);
  const { objects } = await control.list('task', { serviceIds: [service.id] }, call.signal);
  return objects.some((task) => isWanted(task.desiredState) && hasListened(task));
}

/**
 * Adds an empty endpoint spec if the service has none. Docker's `insertDefaults` does not add one, but requests without
 * an API version in the path still receive it, because scripts may read it.
 */
function withEndpointSpec(service: Service): Service {
  const { spec } = service;
  return {
    ...service,
    spec: spec && { ...spec, endpoint: spec.endpoint ?? { mode: '', ports: [] } },
  };
}

/** Fetches an autoscaled service's status from the leader. Returns undefined if the leader does not respond in time. */
async function autoscaleStatus(deps: Deps, { id, spec }: Service, call: Call) {
  if (spec === undefined || effectiveAutoscale(spec) === undefined) return undefined;
  const request = { services: [id], records: true, replay: false };
  try {
    const { services } = await withDeadline(deps.clock, STATUS_TIMEOUT_MS, call.signal, (limited) =>
      deps.access.control(call.caller).autoscaling(request, limited),
    );
    const [only] = services;
    return only && autoscaleStatusJson(only);
  } catch (error) {
    deps.log.debug('failed to get the autoscaling status', { error: messageOf(error) });
    return undefined;
  }
}

async function create(deps: Deps, call: Call): Promise<Reply> {
  const { given, object, warnings } = await createdBy(deps, call);
  const control = deps.access.control(call.caller);
  await checkVersionGates(control, 'service', given);
  const created = await control.create(object);
  if (created.kind?.$case !== 'service') return json({ ID: '', Warnings: null }, 201);
  const service = created.kind.value;
  const ofCluster = await clusterWarnings(deps, call, given);
  return json(
    {
      ID: service.id,
      Warnings: warningsOf(given, undefined, service, [...warnings, ...ofCluster]),
    },
    201,
  );
}

/** Decodes and checks a spec as a create or an update does, but without registry credentials or a registry lookup. */
export function checkedServiceSpec(body: unknown): ServiceSpec {
  const given = serviceSpec.decode(body, '');
  checkTemplates(given);
  return withoutIgnoredSettings(given);
}

/** Checks a spec, adds the caller's registry credentials, and pins its image. `before` is the stored spec, if any. */
export function preparedSpec(
  deps: Omit<Deps, 'hostListeners' | 'resolveName'>,
  given: ServiceSpec,
  call: Pick<Call, 'caller' | 'headers' | 'signal'>,
  before?: ServiceSpec,
): Promise<PinnedSpec> {
  checkTemplates(given);
  return withPinnedImage(deps, withoutIgnoredSettings(withCredentials(given, call)), call, before);
}

async function createdBy(deps: Deps, call: Call) {
  const given = serviceSpec.decode(await call.json(), '');
  const { spec, warnings } = await preparedSpec(deps, given, call);
  const object = { kind: { $case: 'service' as const, value: Service.fromPartial({ spec }) } };
  return { given, object, warnings };
}

async function update(deps: Deps, call: Call): Promise<Reply> {
  const { given, before, request, warnings } = await updateBy(deps, call);
  const control = deps.access.control(call.caller);
  const wanted = request.rollback ? before.previousSpec : given;
  await checkVersionGates(control, 'service', wanted, before.spec);
  const updated = await control.update(request);
  const after = updated.kind?.$case === 'service' ? updated.kind.value : undefined;
  if (after === undefined) return json({ Warnings: null });
  const ofPorts = keptAddressWarnings(wanted, after.spec);
  if (request.rollback) {
    const all = [...rollbackWarnings(before, after), ...ofPorts, ...(after.warnings?.texts ?? [])];
    return json({ Warnings: orNull(all) });
  }
  const applied = { ...given, endpoint: after.spec?.endpoint };
  const ofCluster = await clusterWarnings(deps, call, applied, before.spec);
  const others = [...warnings, ...ofPorts, ...ofCluster];
  return json({ Warnings: warningsOf(given, before, after, others) });
}

/** Returns the warnings that depend on the hosts and on DNS. */
async function clusterWarnings(
  deps: Deps,
  call: Call,
  spec: ServiceSpec,
  before?: ServiceSpec,
): Promise<string[]> {
  const lists = await Promise.all([
    proxyWarnings(deps, spec, call),
    dnsWarnings(deps, addedHostNames(spec, before), call),
    new HostPortCheck(deps, call).warnings(spec, before),
  ]);
  return lists.flat();
}

function warningsOf(
  spec: ServiceSpec,
  before: Service | undefined,
  after: Service,
  others: readonly string[],
): string[] | null {
  const all = [
    ...others,
    ...(after.warnings?.texts ?? []),
    ...(autoscaleWarnings(spec, before, after) ?? []),
    ...ignoredSettingWarnings(spec),
    ...labelWarnings(spec.labels, spec.task?.container?.labels),
    ...(spec.task?.networks ?? []).flatMap(({ driverOptions }) => endpointWarnings(driverOptions)),
  ];
  return all.length > 0 ? all : null;
}

async function updateBy(deps: Deps, call: Call) {
  const body = await call.json();
  const given = withCredentials(serviceSpec.decode(body, ''), call);
  const version = versionOf(call, 'service');
  const rollback = call.query.get('rollback') || 'none';
  if (rollback !== 'none' && rollback !== 'previous') {
    throw new HttpError(400, `unrecognized rollback option ${rollback}`);
  }
  const before = await deps.access.control(call.caller).get('service', call.params.id ?? '');
  const { id } = before;
  if (rollback === 'none') checkTemplates(given);
  const wanted = withoutIgnoredSettings(given);
  // A rollback ignores the given spec.
  const { spec: pinned, warnings } =
    rollback === 'none'
      ? await withPinnedImage(deps, wanted, call, before.spec)
      : { spec: wanted, warnings: [] };
  // Clients that do not support `PreStart` omit it. An empty list or null removes the steps.
  const preStart =
    fieldOf(body, 'prestart') === undefined ? before.spec?.preStart : pinned.preStart;
  const spec = withStoredParts({ ...pinned, preStart }, before);
  const request: UpdateRequest = {
    id,
    version,
    object: { kind: { $case: 'service', value: Service.fromPartial({ id, spec }) } },
    rollback: rollback === 'previous',
    registryAuthFrom: call.query.get('registryAuthFrom') ?? '',
    removeAutoscale: fieldOf(body, 'autoscale') === null,
    keepContainers: call.query.has('keepContainers')
      ? isTrue(call.query.get('keepContainers'))
      : undefined,
  };
  return { given, before, request, warnings };
}

async function explain(deps: Deps, call: Call): Promise<Reply> {
  const control = deps.access.control(call.caller);
  return json(explanationJson(await control.explainService(call.params.id ?? '', call.signal)));
}

/** Dry run of `/services/create`, which takes the same request. */
async function planCreate(deps: Deps, call: Call): Promise<Reply> {
  const { object } = await createdBy(deps, call);
  return plan(deps, call, { $case: 'create', value: { object } });
}

/** Dry run of `/services/{id}/update`, which takes the same request. */
async function planUpdate(deps: Deps, call: Call): Promise<Reply> {
  const { request } = await updateBy(deps, call);
  return plan(deps, call, { $case: 'update', value: request });
}

async function plan(
  deps: Deps,
  call: Call,
  change: NonNullable<PlanServiceRequest['change']>,
): Promise<Reply> {
  const control = deps.access.control(call.caller);
  return json(planJson(await control.planService(change, call.signal)));
}

/** Applies `?action=pause|resume|promote|allow-downtime` to the update in progress. */
async function changeRollout(deps: Deps, call: Call): Promise<Reply> {
  await actOn(deps, call, { serviceAction: call.query.get('action') ?? '' });
  return empty();
}

/** Rebalances at most `?budget=N` tasks, and returns the ids of the tasks that move. */
async function rebalance(deps: Deps, call: Call): Promise<Reply> {
  const budget = Number(call.query.get('budget') ?? Number.NaN);
  if (!Number.isSafeInteger(budget))
    throw new HttpError(400, 'invalid budget: expected the maximum number of tasks to move');
  const { moves } = await actOn(deps, call, { serviceAction: 'rebalance', budget });
  return json({ Tasks: moves?.taskIds ?? [] });
}

/**
 * Runs one step of `shoal volume move`. The query is `?step=hold|renew|place|release&volume=NAME&from=NODE&to=NODE`,
 * with node ids.
 */
async function moveVolume(deps: Deps, call: Call): Promise<Reply> {
  const [step, volume, fromNodeId, toNodeId] = ['step', 'volume', 'from', 'to'].map(
    (name) => call.query.get(name) ?? '',
  ) as [string, string, string, string];
  const allowDowntime = isTrue(call.query.get('allowDowntime')) || undefined;
  const volumeMove = { volume, fromNodeId, toNodeId, untilMs: 0, allowDowntime };
  // Skip the check of the service's version, because each step of a volume move depends only on the previous step and
  // not on other changes to the service.
  await actOn(deps, call, { serviceAction: step, volumeMove }, 0);
  return empty();
}

async function actOn(
  deps: Deps,
  call: Call,
  action: Pick<UpdateRequest, 'serviceAction' | 'budget' | 'volumeMove'>,
  version = versionOf(call, 'service'),
): Promise<Service> {
  const control = deps.access.control(call.caller);
  const { id } = await control.get('service', call.params.id ?? '');
  const object: StoreObject = { kind: { $case: 'service', value: Service.fromPartial({ id }) } };
  const request = { id, version, object, rollback: false, registryAuthFrom: '', ...action };
  const { kind } = await control.update(request);
  return kind?.$case === 'service' ? kind.value : Service.fromPartial({ id });
}

async function remove(deps: Deps, call: Call): Promise<Reply> {
  const control = deps.access.control(call.caller);
  const { id } = await control.get('service', call.params.id ?? '');
  await control.remove('service', id, false);
  return empty();
}

/** Returns the raw value of a field, given its name in lower case. Unlike decoding, this distinguishes null from absent. */
function fieldOf(body: unknown, field: string): unknown {
  if (!isObject(body)) return undefined;
  return Object.entries(body).findLast(([name]) => name.toLowerCase() === field)?.[1];
}

/**
 * Copies the registry credentials from the request header into the spec. Clients send `e30=`, which is `{}`, for no
 * credentials.
 */
function withCredentials(spec: ServiceSpec, call: Pick<Call, 'headers'>): ServiceSpec {
  const registryAuth = call.headers['x-registry-auth'] ?? '';
  const container = spec.task?.container;
  if (registryAuth === '' || registryAuth === 'e30=' || container === undefined) return spec;
  return {
    ...spec,
    task: { ...spec.task, container: { ...container, registryAuth } },
  } as ServiceSpec;
}
