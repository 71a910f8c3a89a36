import type { Reference } from '../../../../shared/docker/reference.ts';
import { isShoalError, messageOf } from '../../../../shared/errors.ts';
import { sha256 } from '../../io/digest.ts';
import { PushRepository } from '../../io/push-repository.ts';
import { Repository } from '../../io/registry.ts';
import { type RegistryOptions, withoutHostCredentials } from '../../io/registry-host.ts';
import { OCI_MANIFEST } from '../../manifest.ts';
import type { RegistryAuth } from '../../types.ts';
import {
  MAX_SIGNATURES,
  type Signature,
  signatureLayers,
  signatureTag,
  withSignature,
} from '../signature.ts';
import type { FoundSignatures, RemoteSignatures } from '../types.ts';

/** Reads and writes the signatures that a registry stores next to an image. */
export class RegistrySignatures implements RemoteSignatures {
  readonly #options: RegistryOptions;

  constructor(options: RegistryOptions) {
    this.#options = options;
  }

  async read(
    repository: Reference,
    digest: string,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
    omitsHostCredentials = false,
  ): Promise<FoundSignatures> {
    const options = omitsHostCredentials ? withoutHostCredentials(this.#options) : this.#options;
    const registry = new Repository(repository, auth, options);
    const { manifest, missing } = await manifestOf(registry, digest, signal);
    if (manifest === undefined) return { signatures: [], missing };
    const signatures: Signature[] = [];
    for (const { layer, signature } of signatureLayers(manifest).slice(0, MAX_SIGNATURES)) {
      signatures.push({ payload: await registry.document(layer.digest, signal), signature });
    }
    return { signatures };
  }

  async add(
    repository: Reference,
    digest: string,
    signature: Signature,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
  ): Promise<void> {
    // Read the existing signatures from the registry itself. A mirror can be stale, and the signatures that it lacks
    // would be overwritten.
    const own = new Repository(repository, auth, { ...this.#options, mirrors: {} });
    const { manifest: before } = await manifestOf(own, digest, signal);
    const { payload, config, manifest } = withSignature(before, signature, sha256);
    const target = await PushRepository.open(repository, [], auth, this.#options);
    for (const { descriptor, bytes } of [payload, config]) {
      if (await target.has(descriptor.digest, signal)) continue;
      await target.upload(descriptor, {
        mountFrom: undefined,
        read: (offset) => singleChunk(bytes.subarray(offset)),
        onOffset: () => undefined,
        signal,
      });
    }
    await target.putManifest(signatureTag(digest), OCI_MANIFEST, manifest, signal);
  }
}

async function* singleChunk(bytes: Uint8Array): AsyncGenerator<Uint8Array, void, void> {
  yield bytes;
}

async function manifestOf(
  registry: Repository,
  digest: string,
  signal: AbortSignal,
): Promise<{ manifest?: Uint8Array; missing?: string }> {
  try {
    return { manifest: (await registry.manifest(signatureTag(digest), signal)).bytes };
  } catch (error) {
    if (!isShoalError(error, 'not-found')) throw error;
    return { missing: messageOf(error) };
  }
}
