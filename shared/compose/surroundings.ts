import type { Entry } from './reader.ts';
import type { MountSpec } from './spec.ts';

/** The rest of a file, as far as one of its services refers to it. */
export type Surroundings = Readonly<{
  /** Empty: the service is in no stack, and its name is whole. */
  stack: string;
  /** The name in the cluster of what the file calls so. Throws ShoalError `invalid-argument` for what it does not have. */
  nameOf: (kind: 'networks' | 'volumes' | 'secrets' | 'configs', entry: Entry) => string;
  /** Whether another service waits for the end of this one. */
  isAwaited: (service: string) => boolean;
  volume: (name: string) => MountSpec['VolumeOptions'];
}>;
