import type { CsiPlugin } from '../../../containers/plugins/types.ts';
import type { DriverEndpoint } from './types.ts';

/** Returns the endpoints of managed CSI plugins. A plugin with the tag `latest` is also listed without the tag. */
export function pluginEndpoints(plugins: readonly CsiPlugin[]): DriverEndpoint[] {
  return plugins.flatMap(({ name: fullName, socket, controller, node, propagatedMount }) =>
    [...new Set([fullName, fullName.replace(/:latest$/, '')])].map((name) => ({
      key: name,
      name,
      socket,
      controller,
      node,
      fencesByDetach: false,
      hostDir: propagatedMount.host,
      driverDir: propagatedMount.plugin,
    })),
  );
}
