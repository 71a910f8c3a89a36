import type { Reference } from '../../../shared/docker/reference.ts';
import type { ImagePeers } from '../peers/types.ts';
import type { Image, RegistryAuth } from '../types.ts';
import type { Signature } from './signature.ts';

/** The result of a registry lookup. If there are no signatures, `missing` holds the registry's error message. */
export type FoundSignatures = Readonly<{
  signatures: readonly Signature[];
  missing?: string | undefined;
}>;

/** Signatures stored in a registry next to an image. */
export interface RemoteSignatures {
  read(
    repository: Reference,
    digest: string,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
    omitsHostCredentials?: boolean,
  ): Promise<FoundSignatures>;
  add(
    repository: Reference,
    digest: string,
    signature: Signature,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
  ): Promise<void>;
}

/** Signatures stored on this host, keyed by image digest. */
export interface LocalSignatures {
  load(digest: string): Promise<readonly Signature[]>;
  save(digest: string, signatures: readonly Signature[]): Promise<void>;
}

/** An image that is about to run, and the reference by which it was requested. */
export type Candidate = Readonly<{
  image: Image;
  name: string;
  /** Registry credentials, in addition to those configured on this host. */
  auth?: RegistryAuth | undefined;
  /** Set for confined builds. Signatures are then read only with `auth`. */
  omitsHostCredentials?: boolean;
  /** Set for tasks. Other nodes can have the signatures of an image that is not in any registry. */
  neighbours?: Pick<ImagePeers, 'signatures'> | undefined;
}>;

/** The admission check that runs before every container is created. */
export interface ImageGate {
  /**
   * Throws `permission-denied` with the reason if the image is not allowed to run on this host or cannot be verified.
   */
  admit(candidate: Candidate, signal: AbortSignal): Promise<void>;
}
