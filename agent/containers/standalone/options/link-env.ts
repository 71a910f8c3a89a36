import type { ConfigRequest } from './config.ts';
import { withProtocol } from './networks.ts';

/** The target of a `--link`. */
export type LinkedContainer = Readonly<{
  /** The name by which the linking container refers to the target. */
  alias: string;
  address: string;
  config: Pick<ConfigRequest, 'env' | 'exposedPorts'>;
}>;

/** Variables that are specific to each container and are not passed through a link. */
const EXCLUDED_VARIABLES = ['HOME', 'PATH'];

/**
 * Returns the legacy environment variables for `--link`, which describe the target's address and environment. For
 * `--link db`, they include DB_PORT, DB_PORT_5432_TCP_ADDR and DB_ENV_POSTGRES_USER. `name` is the container that
 * receives them.
 */
export function linkEnv(name: string, links: readonly LinkedContainer[]): string[] {
  return links.flatMap(({ alias, address, config }) => {
    const prefix = alias.toUpperCase().replaceAll('-', '_');
    const ports = config.exposedPorts
      .map((port) => withProtocol(port).split('/') as [string, string])
      .sort(([a], [b]) => Number(a) - Number(b));
    const url = ([port, protocol]: [string, string]) => `${protocol}://${address}:${port}`;
    return [
      ...ports.slice(0, 1).map((port) => `${prefix}_PORT=${url(port)}`),
      ...ports.flatMap(([port, protocol]) => {
        const one = `${prefix}_PORT_${port}_${protocol.toUpperCase()}`;
        return [
          `${one}=${url([port, protocol])}`,
          `${one}_ADDR=${address}`,
          `${one}_PORT=${port}`,
          `${one}_PROTO=${protocol}`,
        ];
      }),
      `${prefix}_NAME=/${name}/${alias}`,
      ...config.env
        .filter((entry) => !EXCLUDED_VARIABLES.includes(entry.split('=')[0] ?? ''))
        .map((entry) => `${prefix}_ENV_${entry}`),
    ];
  });
}
