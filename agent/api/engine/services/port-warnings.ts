import type { ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { hasHostAddress, hostAddressesOf } from '../../../../shared/model/network/port-address.ts';

/** Returns a warning for each port of `stored` whose host address the managers have kept, although `requested` lacks it. */
export function keptAddressWarnings(
  requested: ServiceSpec | undefined,
  stored: ServiceSpec | undefined,
): string[] {
  const given = requested?.endpoint?.ports ?? [];
  return (stored?.endpoint?.ports ?? [])
    .filter(
      (port) =>
        hasHostAddress(port) &&
        !given.some(
          ({ name, targetPort, publishedPort }) =>
            name === port.name &&
            targetPort === port.targetPort &&
            publishedPort === port.publishedPort,
        ),
    )
    .map(
      (port) =>
        `port ${port.publishedPort || port.targetPort}/${port.protocol} is published only on ${hostAddressesOf(port).join(', ')}, as before. To open it to the network, remove the address from the Compose file and run "shoal deploy"`,
    );
}
