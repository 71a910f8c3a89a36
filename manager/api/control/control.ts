import { type ErrorCode, isShoalError } from '../../../shared/errors.ts';
import type { ListCertificatesResponse } from '../../../shared/gen/shoal/v1/certificates.ts';
import type {
  ClusterInfo,
  CreateRequest,
  ExplainServiceRequest,
  ExplainServiceResponse,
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
  ServiceStatusCount,
  UnlockKey,
  UpdateClusterRequest,
  UpdateRequest,
  WatchChunk,
  WatchEvent,
  WatchRequest,
} from '../../../shared/gen/shoal/v1/control.ts';
import type {
  AttachNetworkRequest,
  AttachNetworkResponse,
  DetachNetworkRequest,
} from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type {
  ChangeVolumeLocationRequest,
  ChangeVolumeLocationResponse,
  ListVolumeLocationsRequest,
  ListVolumeLocationsResponse,
  ReplaceVolumesRequest,
} from '../../../shared/gen/shoal/v1/locations.ts';
import type {
  ChangeMaintenanceRequest,
  ChangeMaintenanceResponse,
} from '../../../shared/gen/shoal/v1/maintenance.ts';
import type {
  Service,
  ServiceSpec,
  StoreObject,
  VolumeReplacement,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type {
  ChangeOneOffTaskRequest,
  ChangeOneOffTaskResponse,
} from '../../../shared/gen/shoal/v1/one_off.ts';
import type {
  ChangeRecoveryRequest,
  ChangeRecoveryResponse,
} from '../../../shared/gen/shoal/v1/recovery.ts';
import { invalid, unimplemented } from '../../model/errors.ts';
import { find, type Kind, parseKind, parseWatchedKind } from '../../model/find.ts';
import type { ConsensusStatus } from '../../raft/client/consensus.ts';
import { DraftStore } from '../../store/draft-store.ts';
import { hasNewRecord } from '../../store/scale-log.ts';
import { toStoreObject } from '../../store/tables.ts';
import type { Change, ChangeBatch, Tables, WatchOptions } from '../../store/types.ts';
import { changeRecovery } from './backups/recovery.ts';
import type { Rehearsal } from './check-changes.ts';
import { clusterInfo, updateCluster } from './cluster/cluster.ts';
import { changeMaintenance } from './cluster/maintenance.ts';
import type { ControlDeps } from './deps.ts';
import { createFile, removeFile, updateFile } from './files.ts';
import { listCertificates, renewCertificate } from './ingress/certificates.ts';
import { changesProxyPorts, type InScope } from './ingress/routes.ts';
import { attachmentReady, createAttachment, removeAttachments } from './networks/attachments.ts';
import { createNetwork, removeNetwork } from './networks/networks.ts';
import { NodeVersions } from './nodes/node-versions.ts';
import { removeNode, updateNode, withManagerState } from './nodes/nodes.ts';
import { ReadWriteLock } from './read-write-lock.ts';
import { listChunks, watchChunks } from './reads/chunks.ts';
import { EncodedObjects, encodeEntry } from './reads/encoded-objects.ts';
import { countTasks, listObjects, type VisibilityFilter } from './reads/list.ts';
import { type RecentChange, RecentChanges } from './reads/recent.ts';
import { redact } from './reads/redact.ts';
import { taskPageOf, taskSummaryOf } from './reads/task-overview.ts';
import { explainService } from './services/explain-service.ts';
import { changeOneOffTask } from './services/one-off-tasks.ts';
import { planService } from './services/plan-service.ts';
import { rebalance } from './services/rebalance.ts';
import { changeRollout } from './services/rollout.ts';
import {
  createService,
  needsExclusiveLock,
  removeService,
  updateService,
} from './services/services.ts';
import { withWarnings } from './services/warnings.ts';
import { replaceVolumes } from './volumes/replace-volumes.ts';
import { actOnVolume } from './volumes/volume-actions.ts';
import { changeVolumeLocation, listVolumeLocations } from './volumes/volume-locations.ts';
import { isVolumeStep, stepVolumeMove } from './volumes/volume-move.ts';
import { createVolume, removeVolume, updateVolume } from './volumes/volumes.ts';

/** Errors that depend on the cluster state, and can therefore be caused by a lagging replica. */
const REFUSALS = [
  'not-found',
  'already-exists',
  'failed-precondition',
  'out-of-sequence',
] as const satisfies readonly ErrorCode[];

/** Kinds that a watch reports only if the request lists them explicitly. */
const OPT_IN_KINDS: ReadonlySet<string> = new Set([
  'cluster',
  'sink',
  'alert',
  'user',
  'credential',
  'issuer',
  'certificate',
  'volume',
  'claim',
  'location',
  'release',
  'releaseSpec',
  'gitSource',
  'gitLog',
]);
/**
 * Number of filtered-out changes after which a watch sends an empty message with the current index. The number is 1/16
 * of the changes that the store retains, so the client always has an index from which it can resume.
 */
const CHANGES_PER_MARK = 256;
/** A longer task list bypasses the cache of encoded objects, because it would only evict the other entries. */
const MAX_CACHED_TASKS = 1_024;

/** A complete list. `serviceStatus` is either empty or has one element per object. */
export type ListResult = Readonly<{
  objects: readonly StoreObject[];
  serviceStatus: readonly ServiceStatusCount[];
  index: number;
}>;

/**
 * Implements the control API, independently of the transport. Any manager serves reads, after a read barrier unless the
 * request allows stale data. Writes run on the leader and throw NotLeaderError on other managers. Errors are
 * ShoalErrors whose message says what to change.
 *
 * This class performs no authorization. Calls on behalf of a user go through `AuthorizedControl`.
 */
export class Control {
  readonly #deps: ControlDeps;
  readonly #lock = new ReadWriteLock();
  /** Runs plans one at a time, with a short queue, because planning is slow in a large cluster. */
  readonly #plans = new ReadWriteLock(16);
  readonly #recent: RecentChanges;
  readonly #nodeVersions: NodeVersions;
  readonly #encoded = new EncodedObjects();

  constructor(deps: ControlDeps) {
    this.#deps = deps;
    this.#recent = new RecentChanges(deps.store);
    this.#nodeVersions = new NodeVersions(deps.store);
  }

  async get(request: GetRequest, signal?: AbortSignal): Promise<GetResponse> {
    const kind = parseKind(request.kind);
    await this.#barrier(request.stale, signal);
    return { object: this.#response(kind, request.id), index: this.#deps.store.index };
  }

  async list(request: ListRequest, signal?: AbortSignal): Promise<ListResult> {
    const { kind, sorted, serviceStatus, index } = await this.#find(request, signal);
    const objects = Array.from(sorted, (object) => this.#redacted(toStoreObject(kind, object)));
    return { objects, serviceStatus, index };
  }

  /**
   * Like `list`, but returns the messages of the response stream. They are sorted and encoded as they are read. They
   * still show the state at one index, because the objects are captured up front and are immutable.
   */
  async listChunks(
    request: ListRequest,
    signal?: AbortSignal,
    isVisible?: VisibilityFilter,
    conceal = (object: StoreObject) => object,
  ): Promise<Iterable<Buffer>> {
    const { kind, maxCount, sorted, ...rest } = await this.#find(request, signal, isVisible);
    const status = kind === 'node' ? this.#deps.consensus.status() : undefined;
    // Encoded nodes are not cached, because their leader and reachability fields do not come from the store.
    const isCached = kind !== 'node' && maxCount <= (kind === 'task' ? MAX_CACHED_TASKS : Infinity);
    const entries = Iterator.from(sorted).map((object) => {
      const stored = toStoreObject(kind, object);
      const visible = conceal(stored);
      const shown = () => this.#redacted(visible, status);
      // All callers share the cache.
      return isCached && visible === stored
        ? this.#encoded.entryOf(object, shown)
        : encodeEntry(shown());
    });
    return listChunks({ entries, ...rest });
  }

  async #find(request: ListRequest, signal: AbortSignal | undefined, isVisible?: VisibilityFilter) {
    const kind = parseKind(request.kind);
    await this.#barrier(request.stale, signal);
    const { store } = this.#deps;
    const { sorted, maxCount } = listObjects(store, kind, request, isVisible);
    const common = { kind, maxCount, index: store.index };
    if (!request.withStatus || kind !== 'service') return { ...common, sorted, serviceStatus: [] };
    const services = [...sorted] as Service[];
    const serviceStatus = services.map((service) => countTasks(store, service));
    return { ...common, sorted: services as Iterable<Tables[Kind]>, serviceStatus };
  }

  async taskSummary(
    signal?: AbortSignal,
    isVisible?: VisibilityFilter,
  ): Promise<GetTaskSummaryResponse> {
    await this.#barrier(false, signal);
    return taskSummaryOf(this.#deps.store, isVisible);
  }

  async taskPage(
    request: GetTaskPageRequest,
    signal?: AbortSignal,
    isVisible?: VisibilityFilter,
  ): Promise<GetTaskPageResponse> {
    await this.#barrier(false, signal);
    return taskPageOf(this.#deps.store, request, isVisible);
  }

  /** Creates an object. With `inScope`, a service cannot use the host names of services outside the caller's scope. */
  create(request: CreateRequest, signal?: AbortSignal, inScope?: InScope): Promise<StoreObject> {
    return this.#retryIfStale(() => this.#create(request, inScope, signal), signal);
  }

  async #create(
    { object }: CreateRequest,
    inScope: InScope,
    signal?: AbortSignal,
  ): Promise<StoreObject> {
    const kind = object?.kind;
    if (kind === undefined) throw invalid('the request has no object to create');
    switch (kind.$case) {
      case 'service': {
        const spec = required(kind.value.spec, 'service');
        const create = () => createService(this.#deps, spec, signal, inScope);
        const id = needsExclusiveLock(spec)
          ? await this.#lock.exclusive(create, signal)
          : await this.#lock.shared(create, signal);
        return withWarnings(this.#deps.store, this.#response('service', id), undefined);
      }
      case 'network': {
        const spec = required(kind.value.spec, 'network');
        const id = await this.#lock.exclusive(
          () => createNetwork(this.#deps, spec, signal),
          signal,
        );
        return this.#response('network', id);
      }
      case 'secret':
      case 'config': {
        // Creating a secret or config needs no lock. The only check against other objects is that the name is unique,
        // and the store repeats that check when it applies the write.
        const spec = required(kind.value.spec, kind.$case);
        return this.#response(kind.$case, await createFile(this.#deps, kind.$case, spec, signal));
      }
      case 'volume': {
        const spec = required(kind.value.spec, 'volume');
        const create = () => createVolume(this.#deps, spec, signal);
        return this.#response('volume', await this.#lock.exclusive(create, signal));
      }
      default:
        throw invalid(`a ${kind.$case} cannot be created by a client`);
    }
  }

  /**
   * Updates an object. If `confinesLogin` is true, a service loses its stored registry credentials when its image
   * changes to another repository.
   */
  update(
    request: UpdateRequest,
    signal?: AbortSignal,
    confinesLogin = false,
    inScope?: InScope,
  ): Promise<StoreObject> {
    return this.#retryIfStale(() => this.#update(request, confinesLogin, inScope, signal), signal);
  }

  async #update(
    request: UpdateRequest,
    confinesLogin: boolean,
    inScope: InScope,
    signal?: AbortSignal,
  ): Promise<StoreObject> {
    const kind = request.object?.kind;
    const { id, version, rollback, registryAuthFrom, removeAutoscale = false } = request;
    if (kind === undefined) throw invalid('the request has no object to update');
    switch (kind.$case) {
      case 'service': {
        if (request.serviceAction !== undefined) {
          return this.#response('service', await this.#act(request, request.serviceAction, signal));
        }
        const options = {
          version,
          rollback,
          registryAuthFrom,
          removeAutoscale,
          confinesLogin,
          inScope,
          keepsContainers: request.keepContainers,
        };
        let before: ServiceSpec | undefined;
        const update = () => {
          before = find(this.#deps.store, 'service', id).spec;
          return updateService(this.#deps, id, kind.value.spec, options, signal);
        };
        // A rollback locks exclusively, because its target spec and ports are known only once it holds the lock.
        const updated =
          rollback || needsExclusiveLock(kind.value.spec)
            ? await this.#lock.exclusive(update, signal)
            : await this.#lock.shared(update, signal);
        return withWarnings(this.#deps.store, this.#response('service', updated), before);
      }
      case 'node': {
        const spec = required(kind.value.spec, 'node');
        const update = () => updateNode(this.#deps, this.#nodeVersions, id, version, spec, signal);
        return this.#response('node', await this.#lock.exclusive(update, signal));
      }
      case 'secret':
      case 'config': {
        const spec = required(kind.value.spec, kind.$case);
        const updated = await updateFile(this.#deps, kind.$case, id, version, spec, signal);
        return this.#response(kind.$case, updated);
      }
      case 'volume': {
        const { volumeAction } = request;
        const update = () =>
          volumeAction === undefined
            ? updateVolume(this.#deps, id, version, required(kind.value.spec, 'volume'), signal)
            : actOnVolume(this.#deps, id, volumeAction, signal);
        return this.#response('volume', await this.#lock.exclusive(update, signal));
      }
      case 'network':
        throw unimplemented('networks cannot be updated: remove the network and create it again');
      default:
        throw invalid(`a ${kind.$case} cannot be updated through this API`);
    }
  }

  #act(
    { id, version, budget = 0, volumeMove }: UpdateRequest,
    action: string,
    signal?: AbortSignal,
  ): Promise<string> {
    if (action === 'rebalance') return rebalance(this.#deps, id, version, budget, signal);
    if (isVolumeStep(action)) {
      return stepVolumeMove(this.#deps, id, action, volumeMove, signal);
    }
    return changeRollout(this.#deps, id, version, action, signal);
  }

  remove(request: RemoveRequest, signal?: AbortSignal): Promise<void> {
    return this.#retryIfStale(() => this.#remove(request, signal), signal);
  }

  async #remove(request: RemoveRequest, signal?: AbortSignal): Promise<void> {
    const { kind: word, id, force } = request;
    const kind = parseKind(word);
    switch (kind) {
      case 'service':
        return await removeService(this.#deps, id, signal);
      case 'network':
        return await this.#lock.exclusive(() => removeNetwork(this.#deps, id, signal), signal);
      case 'secret':
      case 'config':
        return await this.#lock.exclusive(() => removeFile(this.#deps, kind, id, signal), signal);
      case 'node':
        return await this.#lock.exclusive(() => removeNode(this.#deps, id, force, signal), signal);
      case 'volume':
        return await this.#lock.exclusive(
          () => removeVolume(this.#deps, id, force, signal),
          signal,
        );
      case 'claim':
        throw invalid('a claim cannot be removed by a client: see "shoal volume detach"');
      case 'task':
        throw invalid('a task cannot be removed by a client: scale or update its service');
    }
  }

  async explainService(
    { service }: ExplainServiceRequest,
    signal?: AbortSignal,
  ): Promise<ExplainServiceResponse> {
    await this.#barrier(false, signal);
    return explainService(this.#deps, service);
  }

  async planService(
    request: PlanServiceRequest,
    signal?: AbortSignal,
    inScope?: InScope,
  ): Promise<PlanServiceResponse> {
    await this.#barrier(false, signal);
    return await this.#plans.exclusive(
      () => planService(this.#deps, request, signal, inScope),
      signal,
    );
  }

  /** Calls `run` with a control API whose writes go to a draft of the current state, which is then discarded. */
  async rehearse<T>(
    run: (control: Control, rehearsal: Rehearsal) => Promise<T>,
    signal?: AbortSignal,
  ): Promise<T> {
    await this.#barrier(false, signal);
    const { store, clock } = this.#deps;
    const draft = new DraftStore(store);
    const control = new Control({
      ...this.#deps,
      store: draft,
      isDeploymentCheck: true,
      writer: { write: async (actions) => draft.write(actions, clock.now()) },
    });
    return await this.#plans.exclusive(() => run(control, { draft, clock }), signal);
  }

  /** Runs a write that consists of several checks and changes, while no other request changes services or networks. */
  exclusively<T>(run: (deps: ControlDeps) => Promise<T>, signal?: AbortSignal): Promise<T> {
    return this.#lock.exclusive(() => run(this.#deps), signal);
  }

  /** Attaches a standalone container on the given node to a cluster network. */
  async attachNetwork(
    nodeId: string,
    request: AttachNetworkRequest,
    signal: AbortSignal,
  ): Promise<AttachNetworkResponse> {
    // A shared lock is enough to exclude the concurrent removal of the network.
    const create = () => createAttachment(this.#deps, nodeId, request, signal);
    await this.#retryIfStale(() => this.#lock.shared(create, signal), signal);
    return await attachmentReady(this.#deps, request.id, signal);
  }

  async detachNetwork(
    nodeId: string,
    { ids }: DetachNetworkRequest,
    signal: AbortSignal,
  ): Promise<void> {
    await removeAttachments(this.#deps, nodeId, ids, signal);
  }

  async getCluster(
    { stale = false }: GetClusterRequest = {},
    signal?: AbortSignal,
  ): Promise<ClusterInfo> {
    await this.#barrier(stale, signal);
    return clusterInfo(this.#deps);
  }

  async certificates(
    signal?: AbortSignal,
    isVisible?: VisibilityFilter,
  ): Promise<ListCertificatesResponse> {
    await this.#barrier(false, signal);
    return listCertificates(this.#deps.store, isVisible);
  }

  renewCertificate(host: string, signal?: AbortSignal): Promise<void> {
    return this.#retryIfStale(() => renewCertificate(this.#deps, host, signal), signal);
  }

  async listVolumeLocations(
    request: ListVolumeLocationsRequest,
    signal?: AbortSignal,
  ): Promise<ListVolumeLocationsResponse> {
    await this.#barrier(false, signal);
    return { locations: listVolumeLocations(this.#deps.store, request) };
  }

  async changeVolumeLocation(
    request: ChangeVolumeLocationRequest,
    signal?: AbortSignal,
  ): Promise<ChangeVolumeLocationResponse> {
    await this.#barrier(false, signal);
    return { locations: await changeVolumeLocation(this.#deps, request, signal) };
  }

  async replaceVolumes(
    request: ReplaceVolumesRequest,
    signal?: AbortSignal,
  ): Promise<VolumeReplacement> {
    await this.#barrier(false, signal);
    return replaceVolumes(this.#deps, request, signal);
  }

  async changeMaintenance(
    request: ChangeMaintenanceRequest,
    signal?: AbortSignal,
  ): Promise<ChangeMaintenanceResponse> {
    await this.#barrier(false, signal);
    return changeMaintenance(this.#deps, request, signal);
  }

  async changeRecovery(
    request: ChangeRecoveryRequest,
    signal?: AbortSignal,
  ): Promise<ChangeRecoveryResponse> {
    await this.#barrier(false, signal);
    await this.#lock.exclusive(() => changeRecovery(this.#deps, request, signal), signal);
    return {};
  }

  async changeOneOffTask(
    request: ChangeOneOffTaskRequest,
    signal?: AbortSignal,
  ): Promise<ChangeOneOffTaskResponse> {
    await this.#barrier(false, signal);
    return changeOneOffTask(this.#deps, request, signal);
  }

  /** Returns the unlock key, which is empty if autolock is disabled. */
  async getUnlockKey(signal?: AbortSignal): Promise<UnlockKey> {
    await this.#barrier(false, signal);
    return { key: Buffer.from(this.#deps.store.cluster()?.unlockKey ?? []) };
  }

  async updateCluster(request: UpdateClusterRequest, signal?: AbortSignal): Promise<ClusterInfo> {
    const update = () => updateCluster(this.#deps, request, signal);
    const lockedUpdate = () =>
      changesProxyPorts(request.spec, this.#deps.store)
        ? this.#lock.exclusive(update, signal)
        : update();
    await this.#retryIfStale(lockedUpdate, signal);
    return clusterInfo(this.#deps);
  }

  /**
   * Runs a write. If the write is rejected because of state that may be outdated, retries it once after a read barrier.
   * A rejection reveals state just as a read does, so it must be as current as a read. The leader can apply an entry
   * later than the manager that the client last read from.
   */
  async #retryIfStale<T>(write: () => Promise<T>, signal: AbortSignal | undefined): Promise<T> {
    const { store } = this.#deps;
    const validatedIndex = store.index;
    try {
      return await write();
    } catch (error) {
      if (!REFUSALS.some((code) => isShoalError(error, code))) throw error;
      await this.#barrier(false, signal);
      if (store.index === validatedIndex) throw error;
      return await write();
    }
  }

  /**
   * Streams changes in order until the signal aborts. With `sinceMs`, starts with the retained changes since that time.
   * With `afterIndex`, starts with all changes after that index. The stream fails if the reader falls too far behind.
   */
  watch(
    request: WatchRequest,
    signal: AbortSignal,
    isVisible?: VisibilityFilter,
  ): AsyncIterable<WatchChunk> {
    const { sinceMs, afterIndex } = request;
    const { store } = this.#deps;
    const kinds = new Set<string>(request.kinds.map(parseWatchedKind));
    // The caller's scope is checked against the object's current labels, even for past changes.
    const isSeen = ({ table, object }: Change) =>
      isVisible === undefined ||
      isVisible(toStoreObject(table, store.get(table, object.id) ?? object));
    const wanted = (change: Change) => isWanted(change, kinds) && isSeen(change);
    const options = { signal, needsTasks: kinds.size === 0 || kinds.has('task') };
    if (afterIndex > 0) return this.#resumed(afterIndex, wanted, options);
    const past = sinceMs > 0 ? this.#recent.since(sinceMs) : [];
    return this.#sincePresent(past, store.index, store.watch(options), wanted);
  }

  async *#sincePresent(
    past: readonly RecentChange[],
    present: number,
    batches: AsyncIterable<ChangeBatch>,
    wanted: (change: Change) => boolean,
  ): AsyncGenerator<WatchChunk> {
    for (const { index, atMs, change } of past) {
      // The transaction can have more changes, so only the previous index is safe to resume from.
      if (wanted(change)) {
        yield { index: index - 1, atMs, events: [this.#event(change)] };
      }
    }
    yield { index: present, atMs: 0, events: [] };
    yield* this.#events(batches, wanted);
  }

  async *#resumed(
    from: number,
    wanted: (change: Change) => boolean,
    options: WatchOptions,
  ): AsyncGenerator<WatchChunk> {
    const { store, consensus } = this.#deps;
    // The client may have received the index to resume from (`from`) from a manager that is ahead of this one.
    if (from > store.index) await consensus.readBarrier(options.signal);
    if (from > store.index)
      throw invalid(`after_index: ${from} is ahead of the current store index`);
    yield* this.#events(store.watch({ ...options, from }), wanted);
  }

  async *#events(
    batches: AsyncIterable<ChangeBatch>,
    wanted: (change: Change) => boolean,
  ): AsyncGenerator<WatchChunk> {
    let skippedChanges = 0;
    for await (const { index, changes, atMs = 0 } of batches) {
      const events = changes.filter(wanted).map((change) => this.#event(change));
      skippedChanges = events.length > 0 ? 0 : skippedChanges + changes.length;
      if (events.length > 0) yield* watchChunks(index, events, atMs);
      else if (skippedChanges >= CHANGES_PER_MARK) {
        skippedChanges = 0;
        yield { index, atMs: 0, events: [] };
      }
    }
  }

  #event({ action, table, object, previous }: Change): WatchEvent {
    return {
      action,
      object: this.#redacted(toStoreObject(table, object)),
      previous: previous && this.#redacted(toStoreObject(table, previous)),
    };
  }

  /** Returns the current version of an object, redacted for clients. */
  #response(kind: Kind, reference: string): StoreObject {
    return this.#redacted(toStoreObject(kind, find(this.#deps.store, kind, reference)));
  }

  #redacted(object: StoreObject, status?: ConsensusStatus): StoreObject {
    if (object.kind?.$case !== 'node') return redact(object);
    const node = withManagerState(object.kind.value, status ?? this.#deps.consensus.status());
    return { kind: { $case: 'node', value: node } };
  }

  async #barrier(stale: boolean, signal: AbortSignal | undefined): Promise<void> {
    if (!stale) await this.#deps.consensus.readBarrier(signal);
  }
}

function isWanted(change: Change, wanted: ReadonlySet<string>): boolean {
  const { table, action } = change;
  if (table === 'autoscaling') {
    // An object without records has only the size of its service's tasks.
    const isSilent =
      action === 'update'
        ? !hasNewRecord(change.object, change.previous)
        : change.object.records.length === 0;
    if (isSilent) return false;
  }
  return wanted.size > 0 ? wanted.has(table) : !OPT_IN_KINDS.has(table);
}

function required<T>(spec: T | undefined, kind: string): T {
  if (spec === undefined) throw invalid(`the ${kind} spec is missing`);
  return spec;
}
