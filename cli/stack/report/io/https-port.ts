import type { Engine } from '../../../engine/io/engine.ts';
import { ifUnsupported } from '../../../engine/io/problems.ts';

/** Returns the HTTPS port of the proxies, or undefined if the manager's version has none. */
export async function readHttpsPort(engine: Pick<Engine, 'get'>): Promise<number | undefined> {
  const ingress = await engine.get<{ HTTPSPort: number }>('/cluster/ingress').catch(ifUnsupported);
  return ingress?.HTTPSPort;
}
