import type { Caller } from '../../../shared/access/caller.ts';
import { isShoalError } from '../../../shared/errors.ts';
import type { Network, NetworkAttachment } from '../../../shared/gen/shoal/v1/objects.ts';
import { isId } from '../../../shared/ids.ts';
import { lacksSubnetOf } from '../../../shared/model/network/subnets.ts';
import type { Reads } from '../http/http.ts';
import { HttpError, rpcError } from '../http/http.ts';
import { LOCKED, NOT_A_MANAGER } from './swarm-messages.ts';
import type { ControlClient, Membership, ObjectKind } from './types.ts';

const WORKER =
  "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. Please run this command on a manager node or promote the current node to a manager.";
const STARTING =
  "The swarm does not have a leader. It's possible that too few managers are online. Make sure more than half of the managers are online.";

/**
 * Gives API routes access to the cluster. Rejects calls if this host is not a manager, and converts errors to Docker's
 * format.
 */
export class ControlAccess {
  readonly #membership: Membership;
  readonly #connect: (caller: Caller) => ControlClient | undefined;
  /**
   * Caches networks for task lists, which request the same ones repeatedly. A network's spec never changes, but the
   * network can get further subnets.
   */
  readonly #networks = new Map<string, Network>();

  /**
   * `connect` returns a client that calls the local manager on behalf of the caller, or undefined if no manager is
   * running.
   */
  constructor(membership: Membership, connect: (caller: Caller) => ControlClient | undefined) {
    this.#membership = membership;
    this.#connect = connect;
  }

  /**
   * Returns a client for the local manager. Throws HttpError 503 with Docker's message if this host is not a manager.
   * `reads` sets the consistency of the client's reads, which are linearizable by default.
   */
  control(caller: Caller, reads?: Reads): ControlClient {
    const { error, localState, isManager } = this.#membership.localStatus();
    if (localState === 'locked') throw new HttpError(503, LOCKED);
    if (error !== undefined) throw new HttpError(503, error);
    if (localState === 'inactive') throw new HttpError(503, NOT_A_MANAGER);
    if (!isManager) throw new HttpError(503, WORKER);
    const client = this.#connect(caller);
    if (client === undefined) throw new HttpError(503, STARTING);
    return withRpcErrors(client, reads);
  }

  /** Like `control`, but returns undefined instead of throwing. Used by endpoints that can return partial results. */
  controlIfManager(caller: Caller, reads?: Reads): ControlClient | undefined {
    const { localState, isManager } = this.#membership.localStatus();
    const client = localState === 'active' && isManager ? this.#connect(caller) : undefined;
    return client && withRpcErrors(client, reads);
  }

  /**
   * Returns a lookup function for the networks with these ids. The function returns undefined for a network that does
   * not exist. The networks include the subnets of the addresses in `attachments`.
   */
  async networks(
    ids: ReadonlySet<string>,
    attachments: readonly NetworkAttachment[],
    caller: Caller,
    reads?: Reads,
  ): Promise<(id: string) => Network | undefined> {
    const isKnown = (id: string) => this.#networks.has(id);
    const hasGrown = (one: NetworkAttachment) =>
      lacksSubnetOf(this.#networks.get(one.networkId), one);
    if (![...ids].every(isKnown) || attachments.some(hasGrown)) {
      const { objects } = await this.control(caller, reads).list('network', {});
      // Replace the whole network cache, so that it never grows beyond the cluster's list of networks.
      this.#networks.clear();
      for (const network of objects) {
        if (network.ipam.length > 0) this.#networks.set(network.id, network);
      }
      const found = new Map(objects.map((network) => [network.id, network]));
      return (id) => found.get(id);
    }
    return (id) => this.#networks.get(id);
  }
}

/**
 * Returns the full id of an object that a filter references by id, name or prefix. A value in the format of a full id
 * is returned without a lookup, because polling clients send such filters many times a second and an unknown id matches
 * nothing.
 */
export async function idForFilter(control: ControlClient, kind: ObjectKind, name: string) {
  return isId(name) ? name : (await control.get(kind, name)).id;
}

function withRpcErrors(client: ControlClient, by: Reads | undefined): ControlClient {
  return {
    get: (kind, id, signal, reads = by) =>
      client.get(kind, id, signal, reads).catch((error: unknown) => {
        if (isShoalError(error, 'not-found')) {
          throw new HttpError(404, `${kind} ${id} not found`, { cause: error });
        }
        throw rpcError(error);
      }),
    list: (kind, request, signal, reads = by) =>
      client.list(kind, request, signal, reads).catch(raise),
    listParts: async function* (kind, request, signal, reads = by) {
      try {
        yield* client.listParts(kind, request, signal, reads);
      } catch (error) {
        raise(error);
      }
    },
    create: (object, signal) => client.create(object, signal).catch(raise),
    update: (request, signal) => client.update(request, signal).catch(raise),
    remove: (kind, id, force, signal) =>
      client.remove(kind, id, force, signal).catch((error: unknown) => {
        if (isShoalError(error, 'not-found')) {
          throw new HttpError(404, `${kind} ${id} not found`, { cause: error });
        }
        throw rpcError(error);
      }),
    getCluster: (signal, reads = by) => client.getCluster(signal, reads).catch(raise),
    updateCluster: (request, signal) => client.updateCluster(request, signal).catch(raise),
    autoscaling: (request, signal) => client.autoscaling(request, signal).catch(raise),
    explainService: (service, signal) => client.explainService(service, signal).catch(raise),
    serviceFailures: (service, signal) => client.serviceFailures(service, signal).catch(raise),
    findAccessLogs: (signal) => client.findAccessLogs(signal).catch(raise),
    findUsageNodes: (request, signal) => client.findUsageNodes(request, signal).catch(raise),
    checkChanges: (changes, signal) => client.checkChanges(changes, signal).catch(raise),
    createRelease: (request, signal) => client.createRelease(request, signal).catch(raise),
    listOperations: (request, signal) => client.listOperations(request, signal).catch(raise),
    listImbalances: (request, signal) => client.listImbalances(request, signal).catch(raise),
    listServerLoss: (request, signal) => client.listServerLoss(request, signal).catch(raise),
    listReleases: (request, signal) => client.listReleases(request, signal).catch(raise),
    checkDeployment: (request, signal) => client.checkDeployment(request, signal).catch(raise),
    listGitSources: (request, signal) => client.listGitSources(request, signal).catch(raise),
    changeGitSource: (request, signal) => client.changeGitSource(request, signal).catch(raise),
    cancelRelease: (stack, signal) => client.cancelRelease(stack, signal).catch(raise),
    pruneReleases: (request, signal) => client.pruneReleases(request, signal).catch(raise),
    listStackData: (request, signal) => client.listStackData(request, signal).catch(raise),
    getStackValues: (request, signal) => client.getStackValues(request, signal).catch(raise),
    updateStackValues: (request, signal) => client.updateStackValues(request, signal).catch(raise),
    deleteStackData: (request, signal) => client.deleteStackData(request, signal).catch(raise),
    removeReleases: (stack, signal) => client.removeReleases(stack, signal).catch(raise),
    planService: (change, signal) => client.planService(change, signal).catch(raise),
    metrics: (signal) => client.metrics(signal).catch(raise),
    nodeLoads: (signal) => client.nodeLoads(signal).catch(raise),
    certificates: (signal) => client.certificates(signal).catch(raise),
    renewCertificate: (host, signal) => client.renewCertificate(host, signal).catch(raise),
    alertSinks: (signal) => client.alertSinks(signal).catch(raise),
    testAlertSink: (name, signal) => client.testAlertSink(name, signal).catch(raise),
    readAcmeDirectory: (settings, signal) =>
      client.readAcmeDirectory(settings, signal).catch(raise),
    listVolumeLocations: (request, signal) =>
      client.listVolumeLocations(request, signal).catch(raise),
    changeMaintenance: (request, signal) => client.changeMaintenance(request, signal).catch(raise),
    changeOneOffTask: (request, signal) => client.changeOneOffTask(request, signal).catch(raise),
    changeRecovery: (request, signal) => client.changeRecovery(request, signal).catch(raise),
    changeVolumeLocation: (request, signal) =>
      client.changeVolumeLocation(request, signal).catch(raise),
    replaceVolumes: (request, signal) => client.replaceVolumes(request, signal).catch(raise),
    listBackups: (request, signal) => client.listBackups(request, signal).catch(raise),
    problems: (signal) => client.problems(signal).catch(raise),
    listRoutes: (signal, probed) => client.listRoutes(signal, probed).catch(raise),
    taskSummary: (signal) => client.taskSummary(signal).catch(raise),
    taskPage: (request, signal) => client.taskPage(request, signal).catch(raise),
    issueServerCertificate: (csrPem, names) =>
      client.issueServerCertificate(csrPem, names).catch(raise),
    // Errors of `findTaskContainer` and `findVolumeHost` concern a single host, so they keep the format of local
    // errors, without the `rpc error` prefix.
    findTaskContainer: (request, signal) => client.findTaskContainer(request, signal),
    findVolumeHost: (request, signal) => client.findVolumeHost(request, signal),
    unlockKey: (signal) => client.unlockKey(signal).catch(raise),
    watch: (kinds, start, signal) => client.watch(kinds, start, signal),
    serviceLogs: (subscription, signal) => client.serviceLogs(subscription, signal),
  };
}

function raise(error: unknown): never {
  throw rpcError(error);
}
