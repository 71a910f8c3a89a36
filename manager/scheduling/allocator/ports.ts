import type { PortConfig } from '../../../shared/gen/shoal/v1/objects.ts';
import { portKey } from '../../../shared/model/network/port-key.ts';

/** Range for ingress ports that specify no published port. It is the same as in Swarm. */
export const FIRST_DYNAMIC_PORT = 30_000;
export const LAST_DYNAMIC_PORT = 32_767;

export type PortConflict = Readonly<{ serviceId: string; mode: 'ingress' | 'host' }>;

export const isIngress = (port: PortConfig): boolean => port.publishMode !== 'host';

/**
 * Tracks which service publishes each port. An ingress port is used on every node, so only one service can have it.
 * Several services can share a host-mode port, because their tasks run on different nodes, but it cannot also be an
 * ingress port.
 */
export class PortRegistry {
  readonly #ingress = new Map<string, string>();
  readonly #host = new Map<string, Set<string>>();
  readonly #cursors = new Map<string, number>();

  /** Returns the service that prevents `serviceId` from publishing the port, if any. Port 0 never conflicts. */
  conflict(port: PortConfig, serviceId: string): PortConflict | undefined {
    if (port.publishedPort === 0) return undefined;
    const key = portKey(port);
    const owner = this.#ingress.get(key);
    if (owner !== undefined && owner !== serviceId) return { serviceId: owner, mode: 'ingress' };
    if (!isIngress(port)) return undefined;
    for (const other of this.#host.get(key) ?? []) {
      if (other !== serviceId) return { serviceId: other, mode: 'host' };
    }
    return undefined;
  }

  holds(port: PortConfig, serviceId: string): boolean {
    const key = portKey(port);
    return isIngress(port)
      ? this.#ingress.get(key) === serviceId
      : this.#host.get(key)?.has(serviceId) === true;
  }

  claim(port: PortConfig, serviceId: string): void {
    if (port.publishedPort === 0) return;
    const key = portKey(port);
    if (isIngress(port)) {
      this.#ingress.set(key, serviceId);
      return;
    }
    const services = this.#host.get(key);
    if (services === undefined) this.#host.set(key, new Set([serviceId]));
    else services.add(serviceId);
  }

  release(port: PortConfig, serviceId: string): void {
    const key = portKey(port);
    if (isIngress(port)) {
      if (this.#ingress.get(key) === serviceId) this.#ingress.delete(key);
      return;
    }
    const services = this.#host.get(key);
    services?.delete(serviceId);
    if (services?.size === 0) this.#host.delete(key);
  }

  /** Returns the next free port of the dynamic range in round-robin order, or undefined if the range is full. */
  dynamic(protocol: string): number | undefined {
    const count = LAST_DYNAMIC_PORT - FIRST_DYNAMIC_PORT + 1;
    const start = this.#cursors.get(protocol) ?? 0;
    for (let step = 0; step < count; step++) {
      const offset = (start + step) % count;
      const key = `${protocol}/${FIRST_DYNAMIC_PORT + offset}`;
      if (this.#ingress.has(key) || this.#host.has(key)) continue;
      this.#cursors.set(protocol, (offset + 1) % count);
      return FIRST_DYNAMIC_PORT + offset;
    }
    return undefined;
  }
}
