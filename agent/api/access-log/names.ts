import type { ProxyUpdate } from '../../network/proxy/types.ts';

/** Names outlive their services and tasks, because a request is logged when it ends. */
const MAX_NAMES = 50_000;

/** Remembers the names of services and the tasks behind addresses, which the proxy's lines do not contain. */
export class KnownNames {
  readonly #services = new Map<string, string>();
  /** `sinceMs` is 0 unless another task of the service had the address before. */
  readonly #tasks = new Map<string, Readonly<{ taskId: string; sinceMs: number }>>();

  update(services: ProxyUpdate['services'], nowMs: number): void {
    for (const [serviceId, service] of services) {
      if (service === undefined) continue;
      remember(this.#services, serviceId, service.routes.serviceName);
      for (const [taskId, address] of service.backends) {
        const key = `${serviceId} ${address}`;
        const known = this.#tasks.get(key) ?? { taskId, sinceMs: 0 };
        remember(this.#tasks, key, known.taskId === taskId ? known : { taskId, sinceMs: nowMs });
      }
    }
  }

  service(serviceId: string): string | undefined {
    return this.#services.get(serviceId);
  }

  task(serviceId: string, address: string, startMs: number): string | undefined {
    const known = this.#tasks.get(`${serviceId} ${address}`);
    return known !== undefined && known.sinceMs <= startMs ? known.taskId : undefined;
  }
}

function remember<T>(names: Map<string, T>, key: string, value: T): void {
  names.delete(key);
  names.set(key, value);
  if (names.size <= MAX_NAMES) return;
  const [oldest = ''] = names.keys();
  names.delete(oldest);
}
