import { isIP } from 'node:net';
import { ShoalError } from '../../../../shared/errors.ts';
import type { Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Address } from '../../../../shared/net/address.ts';
import { serverOf } from '../../../model/nodes/node-server.ts';
import type { ReadView } from '../../../store/types.ts';
import type { Credentials } from '../credentials.ts';
import { resolveAddress } from '../resolve.ts';
import {
  type NetworkResolution,
  networkLookup,
  readyTasks,
  resolveIpOnNetworks,
  resolveOnNetworks,
} from '../service-networks.ts';
import { Dialer, type DialerDeps } from './dialer.ts';
import type { Destination, TaskPortClient } from './task-port.ts';

export type SourceDialerDeps = DialerDeps &
  Readonly<{
    store: Pick<ReadView, 'get' | 'byName' | 'byKey' | 'tasksOfService'>;
    openTaskPort: TaskPortClient;
  }>;

/**
 * A dialer for one metric source of a service. It also reaches services that do not publish the port, if they share an
 * overlay network with that service. The connection then goes through the node that runs a task of the source.
 */
export class SourceDialer extends Dialer {
  readonly #deps: SourceDialerDeps;
  readonly #serviceId: string;
  /** The task in use for each service. A task is used until it stops or an attempt fails. */
  readonly #chosen = new Map<string, Readonly<{ taskId: string; hasFailed: boolean }>>();
  #lastServiceId = '';

  constructor(deps: SourceDialerDeps, serviceId: string) {
    super(deps, serviceId);
    this.#deps = deps;
    this.#serviceId = serviceId;
  }

  override async resolve(address: Address, referredBy?: Address): Promise<Destination> {
    this.#lastServiceId = '';
    const found = this.#onNetworks(address, referredBy);
    if (found.kind === 'none') return await super.resolve(address);
    const { store, openTaskPort } = this.#deps;
    const tasks = readyTasks(store, found).filter(({ id }) => id === (found.taskId ?? id));
    const task = this.#choose(found.service.id, tasks);
    const node = store.get('node', task?.nodeId ?? '');
    const containerId = task?.status?.container?.containerId;
    if (node === undefined || containerId === undefined) {
      const name = found.service.spec?.name;
      const what = found.taskId === undefined ? '' : ' with this address';
      throw new ShoalError('unavailable', `service ${name} has no running, healthy task${what}`);
    }
    return {
      host: containerId,
      port: address.port,
      serverName: address.host,
      openTunnel: () => openTaskPort({ containerId, ...serverOf(node) }, address.port),
    };
  }

  /** Also records the failure, so that the next attempt uses another task of the source. */
  override errorFor(error: unknown, address: Address, known: Credentials | undefined): ShoalError {
    const chosen = this.#chosen.get(this.#lastServiceId);
    if (chosen !== undefined) this.#chosen.set(this.#lastServiceId, { ...chosen, hasFailed: true });
    return super.errorFor(error, address, known);
  }

  protected override hintFor(address: Address): string | undefined {
    const found = this.#onNetworks(address);
    if (found.kind === 'service') return undefined;
    const hint = super.hintFor(address);
    return (
      found.hint ??
      (hint &&
        `${hint}. To read it without a published port, put both services on one overlay network`)
    );
  }

  #onNetworks(address: Address, referredBy?: Address): NetworkResolution {
    const { store } = this.#deps;
    const referrer = store.get('service', this.#serviceId)?.spec;
    if (referrer === undefined || this.#isPublished(address)) return { kind: 'none' };
    const lookup = networkLookup(store);
    if (isIP(address.host) === 0) return resolveOnNetworks(lookup, referrer, address.host);
    const isFromService =
      referredBy !== undefined &&
      (this.#isPublished(referredBy) || this.#onNetworks(referredBy).kind === 'service');
    return isFromService ? resolveIpOnNetworks(lookup, store, referrer, address) : { kind: 'none' };
  }

  #isPublished(address: Address): boolean {
    return resolveAddress(this.#deps.services, this.#serviceId, address).kind === 'published';
  }

  #choose(serviceId: string, tasks: readonly Task[]): Task | undefined {
    const { taskId = '', hasFailed = false } = this.#chosen.get(serviceId) ?? {};
    const task = tasks.find(({ id }) => (hasFailed ? id > taskId : id >= taskId)) ?? tasks[0];
    if (task !== undefined) this.#chosen.set(serviceId, { taskId: task.id, hasFailed: false });
    this.#lastServiceId = serviceId;
    return task;
  }
}
