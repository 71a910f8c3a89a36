import type { Caller } from '../../../shared/access/caller.ts';
import { type Action, can } from '../../../shared/access/can.ts';
import { isShoalError } from '../../../shared/errors.ts';
import type { ListCertificatesResponse } from '../../../shared/gen/shoal/v1/certificates.ts';
import type {
  CheckChangesRequest,
  CheckChangesResponse,
  ClusterInfo,
  CreateRequest,
  ExplainServiceRequest,
  ExplainServiceResponse,
  GetAutoscalingResponse,
  GetClusterRequest,
  GetRequest,
  GetResponse,
  GetTaskPageRequest,
  GetTaskPageResponse,
  GetTaskSummaryResponse,
  ListRequest,
  PlanServiceRequest,
  PlanServiceResponse,
  RemoveRequest,
  UpdateClusterRequest,
  UpdateRequest,
  VolumeAction,
  WatchChunk,
  WatchRequest,
} from '../../../shared/gen/shoal/v1/control.ts';
import type {
  ChangeVolumeLocationRequest,
  ChangeVolumeLocationResponse,
  ReplaceVolumesRequest,
} from '../../../shared/gen/shoal/v1/locations.ts';
import type { LogSubscription } from '../../../shared/gen/shoal/v1/logs.ts';
import type {
  ChangeMaintenanceRequest,
  ChangeMaintenanceResponse,
} from '../../../shared/gen/shoal/v1/maintenance.ts';
import type { StoreObject, VolumeReplacement } from '../../../shared/gen/shoal/v1/objects.ts';
import { RouteCertificate, VolumeLocation } from '../../../shared/gen/shoal/v1/objects.ts';
import type {
  ChangeOneOffTaskRequest,
  ChangeOneOffTaskResponse,
} from '../../../shared/gen/shoal/v1/one_off.ts';
import type {
  ChangeRecoveryRequest,
  ChangeRecoveryResponse,
} from '../../../shared/gen/shoal/v1/recovery.ts';
import type { ListRoutesResponse } from '../../../shared/gen/shoal/v1/route_status.ts';
import { notFound, outOfSequence } from '../../model/errors.ts';
import { find, parseKind } from '../../model/find.ts';
import { rollbackSpec } from '../../model/services/earlier-spec.ts';
import type { Consensus } from '../../raft/client/consensus.ts';
import { toStoreObject } from '../../store/tables.ts';
import type { WatchableStore } from '../../store/types.ts';
import type { AuditTrail } from '../audit/audit-log.ts';
import { resolveSelector } from '../logs/select.ts';
import { checkChanges } from './check-changes.ts';
import type { Control } from './control.ts';
import { servicesOfHost } from './ingress/certificates.ts';
import type { InScope } from './ingress/routes.ts';
import { authorizeFields } from './permissions/authorize.ts';
import { checkPermission, nameless, subjectOf } from './permissions/method-permissions.ts';
import type { NodeListeners } from './permissions/rules.ts';
import { authorizeTransfer } from './permissions/transfers.ts';
import { concealed, concealedCluster, concealedTask } from './reads/conceal.ts';
import { concealedMessages } from './reads/conceal-values.ts';
import type { VisibilityFilter } from './reads/list.ts';
import { claimsPorts } from './services/services.ts';
import { dropsRecord } from './volumes/volumes.ts';

export type AuthorizedControlDeps = Readonly<{
  control: Control;
  store: WatchableStore;
  consensus: Pick<Consensus, 'readBarrier'>;
  audit: AuditTrail;
  /** Reads the listening ports of this manager's node. */
  readListeners?: () => Promise<NodeListeners>;
}>;

const MAX_ARGUMENT_CHARACTERS = 256;

/** Errors that a manager can return because its replica of the store lags behind the leader's. */
const STALE_ERRORS = ['permission-denied', 'not-found', 'out-of-sequence'] as const;

/** For each volume action, its name in the audit log, and whether it can lose data and therefore requires an administrator. */
const VOLUME_ACTIONS: Readonly<
  Record<NonNullable<VolumeAction['kind']>['$case'], Readonly<{ name: string; isUnsafe?: true }>>
> = {
  expand: { name: 'expand' },
  limit: { name: 'limit' },
  snapshot: { name: 'snapshot' },
  removeSnapshot: { name: 'remove-snapshot' },
  detach: { name: 'detach', isUnsafe: true },
  promote: { name: 'promote', isUnsafe: true },
};

/**
 * Wraps `Control` and authorizes each call for one caller. A denied call has no effect and throws ShoalError
 * `permission-denied`, which names the missing permission. Changes are recorded in the audit log, including denied
 * ones.
 */
export class AuthorizedControl {
  readonly #deps: AuthorizedControlDeps;
  readonly #caller: Caller;

  constructor(deps: AuthorizedControlDeps, caller: Caller) {
    this.#deps = deps;
    this.#caller = caller;
  }

  async get(request: GetRequest, signal?: AbortSignal): Promise<GetResponse> {
    const found = await this.#deps.control.get(request, signal);
    if (found.object === undefined) return found;
    this.#check('read', found.object);
    return { ...found, object: concealed(this.#deps.store, this.#caller, found.object) };
  }

  /** Omits objects that the caller is not allowed to read. */
  listChunks(request: ListRequest, signal?: AbortSignal): Promise<Iterable<Buffer>> {
    const conceal = (object: StoreObject) => concealed(this.#deps.store, this.#caller, object);
    return this.#deps.control.listChunks(request, signal, this.#canRead(), conceal);
  }

  taskSummary(signal?: AbortSignal): Promise<GetTaskSummaryResponse> {
    return this.#deps.control.taskSummary(signal, this.#canRead());
  }

  async taskPage(request: GetTaskPageRequest, signal?: AbortSignal): Promise<GetTaskPageResponse> {
    const page = await this.#deps.control.taskPage(request, signal, this.#canRead());
    return {
      ...page,
      tasks: page.tasks.map((task) => concealedTask(this.#deps.store, this.#caller, task)),
    };
  }

  watch(request: WatchRequest, signal: AbortSignal): AsyncIterable<WatchChunk> {
    const chunks = this.#deps.control.watch(request, signal, this.#canRead());
    return this.#caller.role === 'admin' ? chunks : this.#concealedEvents(chunks);
  }

  async *#concealedEvents(chunks: AsyncIterable<WatchChunk>): AsyncGenerator<WatchChunk> {
    for await (const chunk of chunks) {
      const events = chunk.events.map((event) => ({
        ...event,
        object: event.object && concealed(this.#deps.store, this.#caller, event.object),
        previous: event.previous && concealed(this.#deps.store, this.#caller, event.previous),
      }));
      yield { ...chunk, events };
    }
  }

  async create(request: CreateRequest, signal?: AbortSignal): Promise<StoreObject> {
    const { object } = request;
    const listeners = await this.#listeners(request);
    return await this.#change(
      'create',
      object,
      signal,
      () => this.#authorizeCreate(object, listeners),
      () => this.#deps.control.create(request, signal, this.#inScope()),
    );
  }

  async update(request: UpdateRequest, signal?: AbortSignal): Promise<StoreObject> {
    const listeners = await this.#listeners(request);
    const stored = () => this.#stored(request.object?.kind?.$case ?? '', request.id);
    const action = request.object?.kind?.$case === 'volume' && request.volumeAction?.kind;
    if (action) {
      const { name, isUnsafe } = VOLUME_ACTIONS[action.$case];
      const authorize = () => {
        this.#check('change', stored());
        if (isUnsafe) checkPermission(this.#caller, 'change', nameless('cluster'));
      };
      const command = action.$case === 'promote' ? action.value.node : String(action.value);
      const carryOut = () => this.#deps.control.update(request, signal);
      return await this.#change(name, stored, signal, authorize, carryOut, command);
    }
    return await this.#change(
      'update',
      stored,
      signal,
      () => this.#authorizeUpdate(request, listeners),
      () => this.#deps.control.update(request, signal, !this.#usesHosts(), this.#inScope()),
    );
  }

  remove(request: RemoveRequest, signal?: AbortSignal): Promise<void> {
    const stored = () => this.#stored(request.kind, request.id);
    return this.#change(
      'remove',
      stored,
      signal,
      () => this.#authorizeRemove(stored(), request.force),
      () => this.#deps.control.remove(request, signal),
      request.kind === 'volume' && request.force ? '--force' : '',
    );
  }

  /** Returns the join tokens only to administrators, because a token can add a manager, which has full control. */
  async getCluster(request?: GetClusterRequest, signal?: AbortSignal): Promise<ClusterInfo> {
    const info = await this.#deps.control.getCluster(request, signal);
    if (can(this.#caller, 'change', nameless('cluster'))) return info;
    const cluster = info.cluster && concealedCluster(info.cluster);
    return { ...info, cluster, workerToken: '', managerToken: '' };
  }

  updateCluster(request: UpdateClusterRequest, signal?: AbortSignal): Promise<ClusterInfo> {
    const authorize = () => checkPermission(this.#caller, 'change', nameless('cluster'));
    return this.#change('update', undefined, signal, authorize, () =>
      this.#deps.control.updateCluster(request, signal),
    );
  }

  changeMaintenance(
    request: ChangeMaintenanceRequest,
    signal?: AbortSignal,
  ): Promise<ChangeMaintenanceResponse> {
    const authorize = () => checkPermission(this.#caller, 'change', nameless('cluster'));
    const carryOut = () => this.#deps.control.changeMaintenance(request, signal);
    const { action, spec, window } = request;
    const command = [action, spec?.kind, spec?.version, window?.times].filter(Boolean).join(' ');
    return this.#change('maintenance', undefined, signal, authorize, carryOut, command);
  }

  changeRecovery(
    request: ChangeRecoveryRequest,
    signal?: AbortSignal,
  ): Promise<ChangeRecoveryResponse> {
    const authorize = () => checkPermission(this.#caller, 'change', nameless('cluster'));
    const carryOut = () => this.#deps.control.changeRecovery(request, signal);
    const step = `${request.action} ${request.name}`.trim();
    return this.#change('recover', undefined, signal, authorize, carryOut, step);
  }

  /** Requires the permission to use hosts, as a command in a running task does. Renewals and starts are not audited. */
  async changeOneOffTask(
    request: ChangeOneOffTaskRequest,
    signal?: AbortSignal,
  ): Promise<ChangeOneOffTaskResponse> {
    const { action, taskId, spec } = request;
    const authorize = () => checkPermission(this.#caller, 'use', nameless('host'));
    const carryOut = () => this.#deps.control.changeOneOffTask(request, signal);
    if (action === 'remove')
      return await this.#change(
        action,
        () => this.#stored('task', taskId),
        signal,
        authorize,
        carryOut,
      );
    if (action !== 'create' || spec === undefined) {
      authorize();
      return await carryOut();
    }
    const service = () => this.#stored('service', spec.service);
    const authorizeRun = () => {
      authorize();
      this.#check('change', service());
    };
    const command = [...spec.command, ...spec.args].join(' ');
    return await this.#change('run', service, signal, authorizeRun, carryOut, command);
  }

  /** Omits the host names of services that the caller is not allowed to read. */
  certificates(signal?: AbortSignal): Promise<ListCertificatesResponse> {
    return this.#deps.control.certificates(signal, this.#canRead());
  }

  /** Requires the permission to change the services that use the host name. */
  renewCertificate(host: string, signal?: AbortSignal): Promise<void> {
    const { store, control } = this.#deps;
    const authorize = () => {
      const services = servicesOfHost(store, host).map((one) => toStoreObject('service', one));
      const visible = services.filter((service) => this.#canRead()?.(service) ?? true);
      if (visible.length === 0) throw notFound('certificate', host);
      for (const service of visible) this.#check('change', service);
    };
    const about = toStoreObject('certificate', RouteCertificate.fromPartial({ id: host }));
    return this.#change('renew', about, signal, authorize, () =>
      control.renewCertificate(host, signal),
    );
  }

  changeVolumeLocation(
    request: ChangeVolumeLocationRequest,
    signal?: AbortSignal,
  ): Promise<ChangeVolumeLocationResponse> {
    const { action, volume, node } = request;
    const about = toStoreObject('location', VolumeLocation.fromPartial({ id: volume, volume }));
    const authorize = () => authorizeTransfer(this.#deps.store, this.#caller, [{ volume }]);
    const carryOut = () => this.#deps.control.changeVolumeLocation(request, signal);
    return this.#change(
      action.slice(0, MAX_ARGUMENT_CHARACTERS),
      about,
      signal,
      authorize,
      carryOut,
      node,
    );
  }

  replaceVolumes(request: ReplaceVolumesRequest, signal?: AbortSignal): Promise<VolumeReplacement> {
    const names = request.volumes.map(({ volume }) => volume).join();
    const volume = (names || request.id).slice(0, MAX_ARGUMENT_CHARACTERS);
    const about = toStoreObject('location', VolumeLocation.fromPartial({ id: volume, volume }));
    const { store } = this.#deps;
    const authorize = () => {
      const known = store.cluster()?.volumeReplacements.find(({ id }) => id === request.id);
      authorizeTransfer(store, this.#caller, [...request.volumes, ...(known?.volumes ?? [])]);
    };
    return this.#change(request.cancel ? 'cancel' : 'replace', about, signal, authorize, () =>
      this.#deps.control.replaceVolumes(request, signal),
    );
  }

  /** Omits nodes that the caller is not allowed to read. */
  async explainService(
    request: ExplainServiceRequest,
    signal?: AbortSignal,
  ): Promise<ExplainServiceResponse> {
    const { control, store } = this.#deps;
    const explained = await control.explainService(request, signal);
    this.#check('read', this.#stored('service', explained.serviceId));
    const isVisible = this.#canRead() ?? (() => true);
    const nodes = explained.nodes.filter(({ nodeId }) => {
      const node = store.get('node', nodeId);
      return node !== undefined && isVisible(toStoreObject('node', node));
    });
    return concealedMessages(store, this.#caller, { ...explained, nodes });
  }

  /**
   * Requires the same permissions as the change itself. Hides the names of preempted tasks that the caller is not
   * allowed to read.
   */
  async planService(
    request: PlanServiceRequest,
    signal?: AbortSignal,
  ): Promise<PlanServiceResponse> {
    const { change } = request;
    if (this.#caller.way !== 'socket') {
      await this.#deps.consensus.readBarrier(signal);
      const listeners = change && (await this.#listeners(change.value));
      if (change?.$case === 'create') this.#authorizeCreate(change.value.object, listeners);
      else if (change?.$case === 'update') this.#authorizeUpdate(change.value, listeners);
    }
    const planned = await this.#deps.control.planService(request, signal, this.#inScope());
    const isVisible = this.#canRead();
    if (isVisible === undefined) return planned;
    const preempted = planned.displaced.map((task) => {
      const serviceName = task.name.slice(0, task.name.lastIndexOf('.'));
      const service = this.#deps.store.byName('service', serviceName);
      const isSeen = service !== undefined && isVisible(toStoreObject('service', service));
      return isSeen ? task : { ...task, name: 'a task outside your scope' };
    });
    return { ...planned, displaced: preempted };
  }

  /** Authorizes each change as the real call would. Nothing is changed, so nothing is audited. */
  checkChanges(request: CheckChangesRequest, signal?: AbortSignal): Promise<CheckChangesResponse> {
    const audit: AuditTrail = { follow: (_caller, _subject, change) => change() };
    return this.#deps.control.rehearse((control, rehearsal) => {
      const deps = { ...this.#deps, control, store: rehearsal.draft, audit };
      return checkChanges(rehearsal, new AuthorizedControl(deps, this.#caller), request, signal);
    }, signal);
  }

  /** Omits the routes of services, and the problems of nodes, that the caller is not allowed to read. */
  routes(response: ListRoutesResponse): ListRoutesResponse {
    const isVisible = this.#canRead();
    if (isVisible === undefined) return response;
    return {
      ...response,
      routes: response.routes.filter(({ serviceId }) =>
        isVisible(this.#stored('service', serviceId)),
      ),
      problems: response.problems.filter(({ nodeId }) => isVisible(this.#stored('node', nodeId))),
    };
  }

  readableServices(ids: readonly string[]): string[] {
    const isVisible = this.#canRead();
    return ids.filter((id) => isVisible?.(this.#stored('service', id)) ?? true);
  }

  autoscaling(response: GetAutoscalingResponse): GetAutoscalingResponse {
    const { store } = this.#deps;
    const isVisible = ({
      serviceId,
      serviceName: name,
    }: {
      serviceId: string;
      serviceName: string;
    }) => {
      const labels = store.get('service', serviceId)?.spec?.labels ?? {};
      return can(this.#caller, 'read', { kind: 'service', name, labels });
    };
    return { services: response.services.filter(isVisible) };
  }

  /**
   * Yields the logs that `subscribe` returns. Throws ShoalError `permission-denied` if a service or task is outside the caller's
   * scope, or as soon as a change of labels moves it out.
   */
  async *logs<T>(
    request: LogSubscription,
    signal: AbortSignal,
    subscribe: (request: LogSubscription, signal: AbortSignal) => AsyncIterable<T>,
  ): AsyncGenerator<T> {
    const { store } = this.#deps;
    const selector = resolveSelector(store, request.selector);
    const resolved = { ...request, selector };
    this.checkLogs(resolved);
    const serviceIds = new Set([
      ...selector.serviceIds,
      ...selector.taskIds.map((id) => store.get('task', id)?.serviceId),
    ]);
    const revoked = new AbortController();
    const unsubscribe = store.onCommit(({ changes }) => {
      for (const { table, object } of changes) {
        if (table !== 'service' || !serviceIds.has(object.id)) continue;
        try {
          this.#check('read', toStoreObject(table, object));
        } catch (error) {
          revoked.abort(error);
        }
      }
    });
    try {
      yield* subscribe(resolved, AbortSignal.any([signal, revoked.signal]));
      revoked.signal.throwIfAborted();
    } finally {
      unsubscribe();
    }
  }

  /** Throws ShoalError `permission-denied` if one of the services or tasks, given by id, is outside the caller's scope. */
  checkLogs({ selector }: LogSubscription): void {
    const { store } = this.#deps;
    for (const id of selector?.serviceIds ?? []) {
      const service = store.get('service', id);
      if (service !== undefined) this.#check('read', toStoreObject('service', service));
    }
    for (const id of selector?.taskIds ?? []) {
      const task = store.get('task', id);
      if (task !== undefined) this.#check('read', toStoreObject('task', task));
    }
  }

  /** Returns the read filter for the caller's scope, or undefined if the caller can read every object. */
  #canRead(): VisibilityFilter | undefined {
    if (this.#caller.scope.length === 0) return undefined;
    return (object, view = this.#deps.store) => can(this.#caller, 'read', subjectOf(view, object));
  }

  #inScope(): InScope {
    if (this.#caller.scope.length === 0) return undefined;
    return (spec) =>
      can(this.#caller, 'change', {
        kind: 'service',
        name: spec?.name ?? '',
        labels: spec?.labels ?? {},
      });
  }

  #check(action: Action, object: StoreObject): void {
    checkPermission(this.#caller, action, subjectOf(this.#deps.store, object));
  }

  #stored(kindName: string, id: string): StoreObject {
    const kind = parseKind(kindName);
    return toStoreObject(kind, find(this.#deps.store, kind, id));
  }

  #usesHosts(): boolean {
    return can(this.#caller, 'use', nameless('host'));
  }

  /** Reads this node's listening ports if the request can publish a port that the caller needs a permission for. */
  async #listeners(request: CreateRequest | UpdateRequest): Promise<NodeListeners | undefined> {
    const kind = request.object?.kind;
    if (kind?.$case !== 'service' || this.#caller.role !== 'operator' || this.#usesHosts()) {
      return undefined;
    }
    const isRollback = 'rollback' in request && request.rollback;
    return isRollback || claimsPorts(kind.value.spec) ? this.#deps.readListeners?.() : undefined;
  }

  #authorizeCreate(object: StoreObject | undefined, listeners: NodeListeners | undefined): void {
    if (object !== undefined) this.#authorize(undefined, object, listeners); // `Control` rejects a request without an object.
  }

  /** Forgetting a volume skips fencing and leaves its data behind, so it requires an administrator. */
  #authorizeRemove(stored: StoreObject, force: boolean): void {
    this.#authorize(stored, undefined);
    if (stored.kind?.$case === 'volume' && dropsRecord(stored.kind.value, force)) {
      checkPermission(this.#caller, 'change', nameless('cluster'));
    }
  }

  /** A rollback is authorized like an update to the previous spec. */
  #authorizeUpdate(
    { id, version, object, rollback, volumeMove }: UpdateRequest,
    listeners: NodeListeners | undefined,
  ): void {
    if (volumeMove !== undefined) authorizeTransfer(this.#deps.store, this.#caller, [volumeMove]);
    const kind = object?.kind;
    if (object === undefined || kind === undefined) return;
    const stored = this.#stored(kind.$case, id);
    if (kind.$case !== 'service' || stored.kind?.$case !== 'service') {
      this.#authorize(stored, object);
      return;
    }
    const service = stored.kind.value;
    // Reject a service version that this manager's replica does not have yet. Otherwise the update could be applied to
    // a later version of the service than the one that is authorized here.
    if (version > (service.meta?.version ?? 0)) throw outOfSequence();
    // An update request that only performs an action, such as pause or rebalance, has no spec.
    const spec =
      (rollback ? rollbackSpec(this.#deps.store, service) : kind.value.spec) ?? service.spec;
    this.#authorize(stored, toStoreObject('service', { ...service, spec }), listeners);
  }

  /**
   * The object must be in the caller's scope both before and after the change, so that a change of labels cannot move
   * an object into the scope or out of it.
   */
  #authorize(
    before: StoreObject | undefined,
    after: StoreObject | undefined,
    listeners?: NodeListeners,
  ): void {
    for (const object of [before, after]) if (object !== undefined) this.#check('change', object);
    authorizeFields({ view: this.#deps.store, caller: this.#caller, listeners }, before, after);
  }

  /**
   * Authorizes, performs and audits a change. A denial is rechecked after a read barrier, because this replica may not
   * yet have an object that the caller has just created. `command` is the action's argument for the audit log.
   */
  async #change<T>(
    action: string,
    about: StoreObject | undefined | (() => StoreObject),
    signal: AbortSignal | undefined,
    authorize: () => void,
    carryOut: () => Promise<T>,
    command = '',
  ): Promise<T> {
    const { store, consensus, audit } = this.#deps;
    // Look up the object's kind, name and id for the audit log first, because that is impossible after a removal.
    let subject = this.#subject(about);
    return await audit.follow(
      this.#caller,
      () => ({ action, ...subject, command: command.slice(0, MAX_ARGUMENT_CHARACTERS) }),
      async () => {
        if (this.#caller.way !== 'socket') {
          try {
            authorize();
          } catch (error) {
            if (!STALE_ERRORS.some((code) => isShoalError(error, code))) throw error;
            const { index } = store;
            await consensus.readBarrier(signal);
            if (store.index === index) throw error;
            subject = this.#subject(about);
            authorize();
          }
        }
        return await carryOut();
      },
    );
  }

  #subject(about: StoreObject | undefined | (() => StoreObject)) {
    try {
      const object = typeof about === 'function' ? about() : about;
      if (object === undefined) return { kind: 'cluster', name: '', id: '' };
      const { kind } = object;
      const name =
        kind?.$case === 'certificate' ? kind.value.id : subjectOf(this.#deps.store, object).name;
      return { kind: object.kind?.$case ?? '', name, id: object.kind?.value.id ?? '' };
    } catch (error) {
      if (isShoalError(error)) return { kind: '', name: '', id: '' };
      throw error;
    }
  }
}
