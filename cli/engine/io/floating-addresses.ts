import type { FloatingAddressJson } from '../../../shared/docker/api/floating-addresses.ts';
import { type Engine, EngineError } from './engine.ts';

export const FLOATING_PATH = '/cluster/floating-addresses';

/** Returns the floating addresses. A daemon of 0.7.0 lacks the route, and has none. */
export function readFloatingAddresses(engine: Pick<Engine, 'get'>): Promise<FloatingAddressJson[]> {
  return engine.get<FloatingAddressJson[]>(FLOATING_PATH).catch((error: unknown) => {
    if (error instanceof EngineError && error.status === 404) return [];
    throw error;
  });
}
