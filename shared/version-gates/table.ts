// The table of version gates. A gate rejects a feature while a node that would drop or ignore it is in the cluster.

import type {
  ClusterSpec,
  ConfigSpec,
  NetworkSpec,
  SecretSpec,
  ServiceSpec,
  Task,
} from '../gen/shoal/v1/objects.ts';
import type { VolumeSpec } from '../gen/shoal/v1/storage.ts';
import { hasDeploymentsSetting } from '../model/cluster/alert-sink.ts';
import { RETIRED_FEATURES } from './retired.ts';

/** The stored data that can use a feature, by the name of its table. */
export type Subjects = Readonly<{
  cluster: ClusterSpec;
  network: NetworkSpec;
  service: ServiceSpec;
  secret: Pick<SecretSpec, 'driver' | 'labels'>;
  config: Pick<ConfigSpec, 'labels' | 'data'>;
  volume: VolumeSpec;
}>;

export type VersionGate = Readonly<{
  /** The feature's name in error messages, where it follows "cannot use". */
  title: string;
  /** How a user turns the feature on, in Markdown. */
  usage: string;
  /** The first version that announces the feature. */
  since: string;
  /**
   * One function per kind of object, which returns a falsy value if the object does not use the feature. Otherwise it
   * returns `true` or the feature's settings, in which case a change of the settings is checked like a first use.
   */
  detect: { readonly [K in keyof Subjects]?: (subject: Subjects[K]) => unknown };
  /**
   * Whether Raft entries that use the feature list it as required. A manager that does not support the feature then
   * stops, instead of silently dropping the data.
   */
  requiredInLog: boolean;
  /**
   * Set if workers must also support the feature before it is accepted. Managers always must. While the feature is in
   * use, a worker that lacks it cannot connect.
   */
  requiresAllNodes?: true;
  /** Reports whether a task can run only on a node that supports the feature. */
  restrictsTask?: (task: Task) => boolean;
}>;

/** The keys are the names that nodes announce and that Raft entries contain, so they must never change. */
const TABLE = {
  'fallback-logins': {
    title: 'registry logins without --with-registry-auth',
    usage:
      'Automatic. Until all managers support the feature, a deployment sends your registry login only with `--with-registry-auth`.',
    since: '0.8.0',
    // An older leader would replace the login that a service has stored.
    detect: {},
    requiredInLog: false,
  },
  'restart-in-place': {
    title: 'a restart that keeps the container',
    usage:
      'Automatic. Until all nodes support the feature, `shoal restart` creates new containers.',
    since: '0.8.0',
    // An older node would ignore the request to restart a task.
    detect: {},
    requiredInLog: false,
    requiresAllNodes: true,
  },
  'default-rollback': {
    title: 'the rollback of a failed release by default',
    usage:
      'Automatic. Until all managers support the feature, `shoal deploy` rolls back only with `--atomic`.',
    since: '0.8.0',
    // An older leader would restore a rotated secret, or start an older image on a database's converted files.
    detect: {},
    requiredInLog: false,
  },
  'next-image': {
    title: 'the download of a new image before the old task stops',
    usage:
      'Automatic. Until all nodes support the feature, a task with data stops before its new image is downloaded.',
    since: '0.8.0',
    // An older node would never report the result of the download.
    detect: {},
    requiredInLog: false,
    requiresAllNodes: true,
  },
  'image-copies': {
    title: 'a second copy of images from registries',
    usage:
      'Automatic. Until all managers and two nodes support the feature, only images that are in no registry are copied to a second node.',
    since: '0.8.0',
    // An older manager would drop the nodes' reports, and an older node would report its copy as being in no registry.
    detect: {},
    requiredInLog: false,
  },
  'deployment-messages': {
    title: 'a sink that announces deployments',
    usage: '`shoal alert sink add --deployments`, or the setting `deployments` of a sink.',
    since: '0.8.0',
    // An older leader would reject the unknown setting, and send no alerts to the sink.
    detect: { config: (spec) => hasDeploymentsSetting({ spec }) },
    requiredInLog: false,
  },
  'committed-files': {
    title: 'shipped files that belong to the user of their service',
    usage:
      'Automatic. Until all nodes support the feature, files that Git tracks are shipped with the owners and modes of the checkout.',
    since: '0.8.0',
    // An older node would give the files of a writable bind to root.
    detect: {},
    requiredInLog: false,
    requiresAllNodes: true,
  },
  'variable-list': {
    title: 'stored variables in env files, and "shoal env apply"',
    usage:
      'Automatic. A variable that you store before all managers support the feature does not reach services through `env_file`.',
    since: '0.8.0',
    // An older leader would forget which variables reach env files, and would pause Git for a release that applies values.
    detect: {},
    requiredInLog: false,
  },
  'password-rotation': {
    title: 'the rotation of stored values',
    usage:
      '`shoal env rotate`. Until all managers support the feature, a restore does not change the password of a database.',
    since: '0.8.0',
    // An older leader would release the new password without changing it in the database.
    detect: {},
    requiredInLog: false,
  },
  'floating-addresses': {
    title: 'a floating address',
    usage: '`shoal address add`. Only the nodes that support the feature can hold an address.',
    since: '0.8.0',
    detect: { cluster: ({ floating }) => Boolean(floating?.addresses.length) },
    requiredInLog: true,
  },
  'format-2': {
    title: 'data format 2',
    usage: 'Automatic. The migration to format 3 includes this format.',
    since: '0.8.0',
    detect: {},
    requiredInLog: true,
  },
  'format-3': {
    title: 'data format 3',
    usage:
      "Automatic. The leader migrates the cluster's state once all managers support the format.",
    since: '0.8.0',
    detect: {},
    requiredInLog: true,
  },
} satisfies Record<string, VersionGate>;

export type Feature = keyof typeof TABLE;
export const VERSION_GATES: Readonly<Record<Feature, VersionGate>> = TABLE;

/** Returns the features that have a gate. */
export function gatedFeatures(): Feature[] {
  return Object.keys(VERSION_GATES) as Feature[];
}

/** The feature names that this version announces, and that it accepts in Raft entries. */
export const FEATURES: readonly string[] = [...RETIRED_FEATURES, ...gatedFeatures()];
