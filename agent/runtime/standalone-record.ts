import type { Healthcheck, LargeIntegers } from '../../shared/gen/shoal/v1/objects.ts';

export const RESTART_POLICIES = ['no', 'always', 'unless-stopped', 'on-failure'] as const;

export type RestartPolicy = Readonly<{
  name: (typeof RESTART_POLICIES)[number];
  /** Of `on-failure`; 0: as often as it takes. */
  maximumRetryCount: number;
}>;

/** Docker's JSON, as a client sent it. */
export type DockerJson = Readonly<Record<string, unknown>>;

/**
 * What a container has to itself that no task of a service has; part of its `ContainerConfig`, and so kept with it. Its
 * fields are stored: new ones must be optional.
 */
export type StandaloneRecord = Readonly<{
  /** The request as clients read it again: what was left open is filled in. */
  config: DockerJson;
  hostConfig: DockerJson;
  networkingConfig: DockerJson;
  /** The exact digits of those integers in `hostConfig` that exceed 53 bits. */
  largeIntegers?: LargeIntegers;
  /** Its user took it off its last network. Its next start leads back to that of `HostConfig.NetworkMode`, as in Docker. */
  isOffNetworks?: boolean;
  healthcheck?: Healthcheck;
  /** It goes when it has ended, with its anonymous volumes. */
  autoRemove: boolean;
  restartPolicy: RestartPolicy;
  /** Restarts that its policy led to since a user last started it. */
  restartCount: number;
  /** By a user, and not started again since. */
  stopped: boolean;
}>;
