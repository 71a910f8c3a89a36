import type { Caller } from '../../shared/access/caller.ts';
import { type Action, can, missingRight } from '../../shared/access/can.ts';
import { isShoalError, ShoalError } from '../../shared/errors.ts';
import type {
  ClusterInfo,
  CreateRequest,
  ExplainServiceRequest,
  ExplainServiceResponse,
  GetAutoscalingResponse,
  GetClusterRequest,
  GetRequest,
  GetResponse,
  ListRequest,
  PlanServiceRequest,
  PlanServiceResponse,
  RemoveRequest,
  UpdateClusterRequest,
  UpdateRequest,
  WatchChunk,
  WatchRequest,
} from '../../shared/gen/shoal/v1/control.ts';
import type { LogSubscription } from '../../shared/gen/shoal/v1/logs.ts';
import type { ServiceSpec, StoreObject } from '../../shared/gen/shoal/v1/objects.ts';
import { isNodeLocal } from '../../shared/model/node-local.ts';
import { PROVIDER_LABEL } from '../access/provider.ts';
import type { AuditTrail } from '../audit/audit-log.ts';
import { SINK_LABEL } from '../events/settings.ts';
import { find, parseKind } from '../model/find.ts';
import type { Consensus } from '../raft/client/consensus.ts';
import { toStoreObject } from '../store/tables.ts';
import type { ReadView } from '../store/types.ts';
import type { Control } from './control.ts';
import { reachOf } from './reach.ts';
import { checkRight, nameless, subjectOf } from './rights.ts';

export type JudgedControlDeps = Readonly<{
  control: Control;
  store: ReadView;
  consensus: Pick<Consensus, 'readBarrier'>;
  audit: AuditTrail;
}>;

/** Labels by which a config speaks for the whole cluster. */
const CLUSTER_LABELS = [SINK_LABEL, PROVIDER_LABEL];

/**
 * `Control` as one caller may use it. What is refused throws ShoalError `permission-denied` with the missing right, and has no
 * effect. Changes are written down, refused ones too.
 */
export class JudgedControl {
  readonly #deps: JudgedControlDeps;
  readonly #caller: Caller;

  constructor(deps: JudgedControlDeps, caller: Caller) {
    this.#deps = deps;
    this.#caller = caller;
  }

  async get(request: GetRequest, signal?: AbortSignal): Promise<GetResponse> {
    const found = await this.#deps.control.get(request, signal);
    if (found.object !== undefined) this.#check('read', found.object);
    return found;
  }

  /** What the caller may not see is left out. */
  listChunks(request: ListRequest, signal?: AbortSignal): Promise<Iterable<Buffer>> {
    return this.#deps.control.listChunks(request, signal, this.#sees());
  }

  watch(request: WatchRequest, signal: AbortSignal): AsyncIterable<WatchChunk> {
    return this.#deps.control.watch(request, signal, this.#sees());
  }

  create(request: CreateRequest, signal?: AbortSignal): Promise<StoreObject> {
    const { object } = request;
    return this.#change(
      'create',
      object,
      signal,
      () => this.#judgeCreate(object),
      () => this.#deps.control.create(request, signal),
    );
  }

  update(request: UpdateRequest, signal?: AbortSignal): Promise<StoreObject> {
    const stored = () => this.#stored(request.object?.kind?.$case ?? '', request.id);
    return this.#change(
      'update',
      stored,
      signal,
      () => this.#judgeUpdate(request),
      () => this.#deps.control.update(request, signal),
    );
  }

  remove(request: RemoveRequest, signal?: AbortSignal): Promise<void> {
    const stored = () => this.#stored(request.kind, request.id);
    return this.#change(
      'remove',
      stored,
      signal,
      () => this.#judgeChanged(stored()),
      () => this.#deps.control.remove(request, signal),
    );
  }

  /** Join tokens make managers, which may do everything: only administrators see them. */
  async getCluster(request?: GetClusterRequest, signal?: AbortSignal): Promise<ClusterInfo> {
    const info = await this.#deps.control.getCluster(request, signal);
    if (can(this.#caller, 'change', nameless('cluster'))) return info;
    return { ...info, workerToken: '', managerToken: '' };
  }

  updateCluster(request: UpdateClusterRequest, signal?: AbortSignal): Promise<ClusterInfo> {
    const judge = () => checkRight(this.#caller, 'change', nameless('cluster'));
    return this.#change('update', undefined, signal, judge, () =>
      this.#deps.control.updateCluster(request, signal),
    );
  }

  /** Nodes that the caller may not see are left out. */
  async explainService(
    request: ExplainServiceRequest,
    signal?: AbortSignal,
  ): Promise<ExplainServiceResponse> {
    const { control, store } = this.#deps;
    const explained = await control.explainService(request, signal);
    this.#check('read', this.#stored('service', explained.serviceId));
    const sees = this.#sees() ?? (() => true);
    const nodes = explained.nodes.filter(({ nodeId }) => {
      const node = store.get('node', nodeId);
      return node !== undefined && sees(toStoreObject('node', node));
    });
    return { ...explained, nodes };
  }

  /** Whoever may make the change may try it. Tasks that would make room stay nameless where the caller may not see them. */
  async planService(
    request: PlanServiceRequest,
    signal?: AbortSignal,
  ): Promise<PlanServiceResponse> {
    const { change } = request;
    if (this.#caller.way !== 'socket') {
      await this.#deps.consensus.readBarrier(signal);
      if (change?.$case === 'create') this.#judgeCreate(change.value.object);
      else if (change?.$case === 'update') this.#judgeUpdate(change.value);
    }
    const planned = await this.#deps.control.planService(request, signal);
    const sees = this.#sees();
    if (sees === undefined) return planned;
    const displaced = planned.displaced.map((task) => {
      const serviceName = task.name.slice(0, task.name.lastIndexOf('.'));
      const service = this.#deps.store.byName('service', serviceName);
      const isSeen = service !== undefined && sees(toStoreObject('service', service));
      return isSeen ? task : { ...task, name: 'a task of others' };
    });
    return { ...planned, displaced };
  }

  autoscaling(response: GetAutoscalingResponse): GetAutoscalingResponse {
    const { store } = this.#deps;
    const sees = ({ serviceId, serviceName: name }: { serviceId: string; serviceName: string }) => {
      const labels = store.get('service', serviceId)?.spec?.labels ?? {};
      return can(this.#caller, 'read', { kind: 'service', name, labels });
    };
    return { services: response.services.filter(sees) };
  }

  /** Throws ShoalError `permission-denied` when one of the services or tasks is not the caller's to see. */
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

  /** Undefined: everything, which needs no look at each object. */
  #sees(): ((object: StoreObject) => boolean) | undefined {
    if (this.#caller.scope.length === 0) return undefined;
    return (object) => can(this.#caller, 'read', subjectOf(this.#deps.store, object));
  }

  #check(action: Action, object: StoreObject): void {
    checkRight(this.#caller, action, subjectOf(this.#deps.store, object));
  }

  #stored(word: string, id: string): StoreObject {
    const kind = parseKind(word);
    return toStoreObject(kind, find(this.#deps.store, kind, id));
  }

  #judgeCreate(object: StoreObject | undefined): void {
    if (object === undefined) return; // `control` says what is wrong
    this.#judgeChanged(object);
    if (object.kind?.$case === 'service') this.#judgeReach(object.kind.value.spec, undefined);
    const network = object.kind?.$case === 'network' ? object.kind.value.spec : undefined;
    // A node-local network leads onto links of the hosts.
    if (network?.ingress || isNodeLocal(network))
      checkRight(this.#caller, 'change', nameless('cluster'));
  }

  /** Both as it is and as it shall be: nothing gets into a scope by its new labels, or out of one. */
  #judgeUpdate({ id, object, rollback }: UpdateRequest): void {
    const kind = object?.kind;
    if (object === undefined || kind === undefined) return;
    const stored = this.#stored(kind.$case, id);
    this.#judgeChanged(stored);
    if (kind.$case !== 'service' || stored.kind?.$case !== 'service') {
      this.#judgeChanged(object);
      return;
    }
    const { spec: before, previousSpec } = stored.kind.value;
    const spec = rollback ? previousSpec : kind.value.spec;
    if (spec === undefined) return;
    this.#judgeChanged({ kind: { $case: 'service', value: { ...stored.kind.value, spec } } });
    this.#judgeReach(spec, before);
  }

  #judgeChanged(object: StoreObject): void {
    this.#check('change', object);
    // Its name and labels choose what the plugin reads, whatever the caller's scope is.
    if (object.kind?.$case === 'secret' && object.kind.value.spec?.driver) {
      checkRight(this.#caller, 'use', nameless('host'));
    }
    if (object.kind?.$case !== 'config') return;
    const labels = object.kind.value.spec?.labels ?? {};
    if (CLUSTER_LABELS.some((label) => labels[label] !== undefined)) {
      checkRight(this.#caller, 'change', nameless('cluster'));
    }
  }

  #judgeReach(spec: ServiceSpec | undefined, before: ServiceSpec | undefined): void {
    if (spec === undefined || this.#caller.role === 'admin') return;
    for (const { object, why } of reachOf(this.#deps.store, spec, before)) {
      const missing = missingRight(this.#caller, 'use', object);
      if (missing === undefined) continue;
      throw new ShoalError(
        'permission-denied',
        why === '' ? missing : `${missing}. Service ${spec.name} asks for ${why}`,
      );
    }
  }

  /** A refusal stands once this replica has caught up: it may not know yet what the caller has just made. */
  async #change<T>(
    action: string,
    about: StoreObject | undefined | (() => StoreObject),
    signal: AbortSignal | undefined,
    judge: () => void,
    carryOut: () => Promise<T>,
  ): Promise<T> {
    const { store, consensus, audit } = this.#deps;
    // Of a removed object nothing is known afterwards.
    let subject = this.#subject(about);
    return await audit.follow(
      this.#caller,
      () => ({ action, ...subject }),
      async () => {
        if (this.#caller.way !== 'socket') {
          try {
            judge();
          } catch (error) {
            if (!isShoalError(error, 'permission-denied') && !isShoalError(error, 'not-found')) {
              throw error;
            }
            const { index } = store;
            await consensus.readBarrier(signal);
            if (store.index === index) throw error;
            subject = this.#subject(about);
            judge();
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
      const { name } = subjectOf(this.#deps.store, object);
      return { kind: object.kind?.$case ?? '', name, id: object.kind?.value.id ?? '' };
    } catch (error) {
      if (isShoalError(error)) return { kind: '', name: '', id: '' };
      throw error;
    }
  }
}
