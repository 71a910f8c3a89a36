import type { Cluster, Node, VolumeLocation } from '../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { sameValue } from '../../shared/model/equal.ts';
import { routesOfSpec } from '../../shared/model/http/service-routes.ts';
import { boundServices } from '../../shared/model/volume/copy-records.ts';
import { unmergedOn } from '../../shared/model/volume/unwritten.ts';
import type { SubjectType } from '../../shared/problems/kinds.ts';
import { problemId, problemOf } from '../../shared/problems/problem.ts';
import { isSink } from '../integrations/events/settings.ts';
import { isDown, isDrained } from '../model/nodes/node-state.ts';
import { stateOf } from '../model/services/releases.ts';
import { labelFilterKey, listenerKeys } from '../store/indexes.ts';
import { ANY_ROUTE } from '../store/route-keys.ts';
import type { Change, ReadView } from '../store/types.ts';
import { IMAGE_KINDS } from './newer-images.ts';

export type SubjectRef = Readonly<{ type: SubjectType; id: string }>;

type WithId = Readonly<{ id: string }>;

export function keyOf({ type, id }: SubjectRef): string {
  return `${type}/${id}`;
}

/** The objects whose rules have to be evaluated again, in the order in which they were added. */
export class WorkQueue {
  readonly #view: ReadView;
  readonly #subjects = new Map<string, SubjectRef>();
  /** The nodes whose dependent objects have not been added yet. Looking them up during a commit would be too slow. */
  readonly #changedNodes = new Set<string>();

  constructor(view: ReadView) {
    this.#view = view;
  }

  get isEmpty(): boolean {
    return this.#subjects.size + this.#changedNodes.size === 0;
  }

  add(type: SubjectType, id: string): void {
    if (id !== '') this.#subjects.set(keyOf({ type, id }), { type, id });
  }

  clear(): void {
    this.#subjects.clear();
    this.#changedNodes.clear();
  }

  /** Removes and yields the objects, until the caller stops the iteration. */
  *take(): Generator<SubjectRef> {
    for (const id of this.#changedNodes) this.#addDependentsOfNode(id);
    // A relayed path depends on other nodes.
    if (this.#changedNodes.size > 0)
      for (const { id, mesh } of this.#view.all('node'))
        if (mesh?.blocked.length) this.add('node', id);
    this.#changedNodes.clear();
    for (const [key, subject] of this.#subjects) {
      this.#subjects.delete(key);
      yield subject;
    }
  }

  /** Adds all objects, and the removed objects that still have a problem. */
  addAll(): void {
    const view = this.#view;
    for (const type of ['cluster', 'node', 'service', 'volume', 'certificate', 'sink'] as const)
      this.#addEach(type, view.all(type));
    this.#addEach('volume', view.byKey('location', 'state', 'moving'));
    for (const { stack } of view.all('release')) this.add('stack', stack);
    this.#addEach('stack', view.all('gitSource'));
    for (const alert of view.all('alert')) this.add(problemOf(alert).subject.type, alert.subjectId);
  }

  /** Adds the objects whose rules read the proxies' measurements. */
  addProxies(): void {
    this.#addEach('service', this.#view.byKey('service', 'route', ANY_ROUTE));
    this.#addEach('node', this.#view.all('node'));
  }

  /** Adds the objects whose rules read the Raft membership. */
  addManagers(): void {
    this.#addEach('cluster', this.#view.all('cluster'));
    this.#addEach('node', this.#view.byKey('node', 'raft', 'member'));
  }

  /** Adds the objects whose findings a change can affect. */
  addChange({ table, action, object, previous }: Change): void {
    const view = this.#view;
    switch (table) {
      case 'task': {
        this.add('service', object.serviceId);
        const node = view.get('node', object.nodeId);
        if (node !== undefined && isDrained(node)) this.add('node', node.id);
        break;
      }
      case 'service':
        this.add('service', object.id);
        this.#addIfAdvised(object.spec?.labels[STACK_LABEL] ?? '');
        this.#addIfFailed(object.spec?.labels[STACK_LABEL] ?? '');
        this.#addEach('service', view.byKey('service', 'authTarget', object.spec?.name ?? ''));
        if (routesOfSpec(object.spec).length + routesOfSpec(previous?.spec).length > 0)
          this.#addEach('cluster', view.all('cluster'));
        break;
      case 'autoscaling':
        this.add('service', object.id);
        break;
      case 'node':
        this.#nodeChanged(object, action === 'update' ? previous : undefined);
        break;
      case 'cluster':
        this.#clusterChanged(object, previous);
        break;
      case 'release':
        this.add('stack', object.stack);
        this.#addEach(
          'service',
          view.byKey('service', 'label', labelFilterKey(`${STACK_LABEL}=${object.stack}`)),
        );
        break;
      case 'gitSource':
        this.add('stack', object.id);
        break;
      case 'location':
        this.add('volume', object.id);
        this.add('node', object.nodeId);
        this.#addUsers(object);
        // The remedy for a lost node depends on the data that it still has.
        if (previous && isDown(view.get('node', previous.nodeId))) {
          this.add('node', previous.nodeId);
          this.#addEach('cluster', view.all('cluster'));
        }
        if (previous) this.#addUsers(previous);
        break;
      case 'volume':
        this.add('volume', object.id);
        this.#addEach('service', view.byKey('service', 'volume', object.spec?.name ?? ''));
        break;
      case 'claim':
        this.add('volume', object.volumeId);
        break;
      case 'certificate':
      case 'sink':
        this.add(table, object.id);
        break;
      case 'config':
        if (isSink(object) || isSink(previous)) this.addAll();
        break;
      default:
    }
  }

  #addIfAdvised(stack: string): void {
    if (IMAGE_KINDS.some((kind) => this.#view.get('alert', problemId(kind, stack))))
      this.add('stack', stack);
  }

  /** The rollback of a service can end the problem of its stack's failed release. */
  #addIfFailed(stack: string): void {
    if (this.#view.byKey('release', 'stack', stack).some((one) => stateOf(one) === 'failed'))
      this.add('stack', stack);
  }

  #nodeChanged(node: Node, previous: Node | undefined): void {
    const view = this.#view;
    this.add('node', node.id);
    this.#changedNodes.add(node.id);
    // The remedy for a lost manager names a worker to promote.
    this.#addEach('node', view.byKey('node', 'raft', 'member').filter(isDown));
    for (const one of [node, previous])
      for (const { serviceId } of one?.description?.memory?.kills ?? [])
        this.add('service', serviceId);
    this.#addEach('cluster', view.all('cluster'));
    // The service of an unmerged volume may no longer run on its node.
    if (!sameValue(unmergedOn(node), unmergedOn(previous)))
      this.#addEach('service', view.all('service'));
    if (sameValue(node.description?.listeners, previous?.description?.listeners)) return;
    for (const key of [...listenerKeys(node), ...(previous ? listenerKeys(previous) : [])])
      this.#addEach('service', view.byKey('service', 'port', key));
  }

  #clusterChanged(cluster: Cluster, previous: Cluster | undefined): void {
    const shared = (one: Cluster | undefined) => [one?.spec, one?.backupStatus?.lastOfVolumes];
    if (!sameValue(shared(cluster), shared(previous))) this.addAll();
    this.add('cluster', cluster.id);
    const stale = [cluster, previous].flatMap((one) => one?.dns?.stale ?? []);
    for (const { nodeId } of [...(cluster.hostPool?.hosts ?? []), ...stale])
      this.add('node', nodeId);
  }

  #addDependentsOfNode(id: string): void {
    const view = this.#view;
    for (const { serviceId } of view.tasksOfNode(id)) this.add('service', serviceId);
    for (const index of ['node', 'formerNode'] as const)
      for (const copy of view.byKey('location', index, id)) this.#addUsers(copy);
    for (const { volumeId } of view.byKey('claim', 'node', id)) this.add('volume', volumeId);
    this.#addEach('volume', view.byKey('volume', 'copy', id));
  }

  /** Adds the services that use a copy, or the current one that has replaced it. */
  #addUsers(copy: VolumeLocation): void {
    const current = copy.succession ? this.#view.get('location', copy.succession.currentId) : copy;
    if (current !== undefined) this.#addServices(boundServices(current));
  }

  #addServices(names: readonly string[]): void {
    for (const name of names) this.add('service', this.#view.byName('service', name)?.id ?? '');
  }

  #addEach(type: SubjectType, objects: Iterable<WithId>): void {
    for (const { id } of objects) this.add(type, id);
  }
}
