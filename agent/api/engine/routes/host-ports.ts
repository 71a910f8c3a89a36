import { messageOf } from '../../../../shared/errors.ts';
import type { Node, ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  addedConflicts,
  addedPorts,
  conflictText,
  type PortConflict,
} from '../../../../shared/model/service/port-conflicts.ts';
import type { Call } from '../../http/http.ts';
import type { EngineDeps } from '../deps.ts';

export type HostPortDeps = Pick<EngineDeps, 'access' | 'hostListeners' | 'log' | 'membership'>;

/** Checks the new published ports of valid and authorized changes against the programs of the hosts. */
export class HostPortCheck {
  readonly #deps: HostPortDeps;
  readonly #call: Call;
  #nodes: Promise<readonly Node[]> | undefined;

  constructor(deps: HostPortDeps, call: Call) {
    this.#deps = deps;
    this.#call = call;
  }

  /** Returns why a dry run rejects the change, if it does. */
  async refusal(spec: ServiceSpec, before?: ServiceSpec): Promise<string | undefined> {
    const conflicts = await this.#conflicts(spec, before);
    if (conflicts.length === 0) return undefined;
    const remedy = conflicts.some(({ listener }) => listener.role !== '')
      ? 'publish another port'
      : 'publish another port, or stop that program';
    return `${conflictText(conflicts)}: ${remedy}`;
  }

  /** Returns the warnings for a change that Docker's API has accepted. Never throws, because the service is stored. */
  async warnings(spec: ServiceSpec, before?: ServiceSpec): Promise<string[]> {
    try {
      const byMode = Map.groupBy(await this.#conflicts(spec, before), ({ port }) =>
        port.publishMode === 'host'
          ? 'a task cannot start there'
          : 'the service now receives its connections',
      );
      return Array.from(byMode, ([effect, conflicts]) => `${conflictText(conflicts)}: ${effect}`);
    } catch (error) {
      this.#deps.log.debug('cannot check the ports of the hosts', { error: messageOf(error) });
      return [];
    }
  }

  async #conflicts(spec: ServiceSpec, before?: ServiceSpec): Promise<PortConflict[]> {
    if (addedPorts(spec, before).length === 0) return [];
    this.#nodes ??= this.#readNodes();
    return addedConflicts(spec, before, await this.#nodes);
  }

  /** This host's report is replaced with its present listeners, because the user may just have stopped one. */
  async #readNodes(): Promise<Node[]> {
    const { access, hostListeners, membership } = this.#deps;
    const { caller, signal } = this.#call;
    const [{ objects: nodes }, sockets] = await Promise.all([
      access.control(caller).list('node', {}, signal),
      hostListeners(),
    ]);
    const { nodeId } = membership.localStatus();
    return nodes.map((node) =>
      node.id === nodeId && node.description
        ? {
            ...node,
            description: { ...node.description, listeners: { sockets, areGuarded: false } },
          }
        : node,
    );
  }
}
