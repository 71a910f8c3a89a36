import type { Healthcheck, LargeIntegers } from '../../../shared/gen/shoal/v1/objects.ts';

export const RESTART_POLICIES = ['no', 'always', 'unless-stopped', 'on-failure'] as const;

export type RestartPolicy = Readonly<{
  name: (typeof RESTART_POLICIES)[number];
  /** Retry limit for `on-failure`. 0 means unlimited. */
  maximumRetryCount: number;
}>;

/** Docker's JSON, as a client sent it. */
export type DockerJson = Readonly<Record<string, unknown>>;

/**
 * Settings that standalone containers have and service tasks do not. The record is persisted as part of
 * `ContainerConfig`, so new fields must be optional.
 */
export type StandaloneRecord = Readonly<{
  /** The create request with defaults filled in, as inspect returns it. */
  config: DockerJson;
  hostConfig: DockerJson;
  networkingConfig: DockerJson;
  /** The exact digits of those integers in `hostConfig` that exceed 53 bits. */
  largeIntegers?: LargeIntegers;
  /**
   * Whether the user disconnected the container from its last network. As in Docker, the next start reconnects it to
   * the network in `HostConfig.NetworkMode`.
   */
  isOffNetworks?: boolean;
  healthcheck?: Healthcheck;
  /** Removes the container and its anonymous volumes when it exits. */
  autoRemove: boolean;
  restartPolicy: RestartPolicy;
  /** Number of restarts by the restart policy since a user last started the container. */
  restartCount: number;
  /** Whether a user stopped the container and it has not been started since. */
  stopped: boolean;
}>;
