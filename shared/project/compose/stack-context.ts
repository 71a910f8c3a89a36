import type { MountJson } from '../../docker/api/service-spec.ts';
import type { Meaning } from './meaning.ts';
import type { Entry } from './reader.ts';

/** The context that is needed to convert one service of a Compose file. */
export type StackContext = Readonly<{
  /** The stack name. If it is empty, service names get no prefix. */
  stack: string;
  /** The meaning of the service that is being converted. */
  meaning: Meaning;
  /**
   * Returns the cluster-wide name for a key of the file. Throws ShoalError `invalid-argument` if the key is not
   * declared.
   */
  nameOf: (kind: 'networks' | 'volumes' | 'secrets' | 'configs', entry: Entry) => string;
  /** Returns the conditions for which other services wait for this one. */
  waitsFor: (service: string) => readonly string[];
  /** Returns the DNS names of a service besides its key and the aliases under `networks`. */
  extraNames: (service: string) => readonly string[];
  /** Reports whether the file publishes a port, such as `tcp/80`, on several host addresses. */
  hasSeveralAddresses: (port: string) => boolean;
  /** Reports whether the file defines a service with this key. */
  hasService: (key: string) => boolean;
  volume: (name: string) => MountJson['VolumeOptions'];
  /** The top-level section `volumes`. */
  volumes: Entry;
  /** Reports whether the file declares the volume with `x-cluster-spec` and a CSI driver. */
  isCsiVolume: (name: string) => boolean;
  /** Returns the name of the secret that the file declares as `key`. Any other key names a secret of the cluster. */
  secretName: (key: string) => string;
}>;
