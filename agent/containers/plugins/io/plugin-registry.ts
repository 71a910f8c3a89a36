import {
  familiarName,
  parseReference,
  type Reference,
  withTag,
} from '../../../../shared/docker/reference.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { blobProgress, shortId } from '../../../image/io/progress.ts';
import { PushRepository } from '../../../image/io/push-repository.ts';
import { Repository } from '../../../image/io/registry.ts';
import type { RegistryOptions } from '../../../image/io/registry-host.ts';
import { withRetries } from '../../../image/io/retrying.ts';
import {
  choosePlatform,
  isIndexDocument,
  type Manifest,
  mediaTypeOf,
  parseManifest,
  toOci,
} from '../../../image/manifest.ts';
import { MAX_CONFIG_BYTES, parsePluginConfig } from '../config.ts';
import type { PluginConfig, PluginRecord, Transfer } from '../types.ts';
import { PLUGIN_CONFIG, type PluginContent, type Version } from './plugin-content.ts';

/** A plugin in a registry, whose layers have not been downloaded yet. */
export type RemotePlugin = Readonly<{
  reference: Reference;
  config: PluginConfig;
  manifestDigest: string;
  download(content: PluginContent): Promise<Version>;
}>;

/** Reads the manifest and the configuration of a plugin. */
export async function findPlugin(
  remote: string,
  options: RegistryOptions,
  { auth, onProgress, signal }: Transfer,
): Promise<RemotePlugin> {
  const reference = parseReference(withTag(remote));
  const repository = new Repository(reference, auth, options);
  let { bytes, descriptor } = await repository.top(signal);
  const top = parseManifest(bytes);
  if (isIndexDocument(top)) {
    const { digest } = choosePlatform(top, { os: 'linux', architecture: toOci(process.arch) });
    ({ bytes, descriptor } = await repository.manifest(digest, signal));
  }
  const manifest = pluginManifest(bytes, familiarName(reference));
  const configBytes = await repository.document(manifest.config.digest, signal);
  if (configBytes.length > MAX_CONFIG_BYTES) {
    throw new ShoalError('invalid-argument', 'invalid plugin config: it is larger than 1 MiB');
  }
  const version = {
    config: parsePluginConfig(configBytes.toString()),
    manifestDigest: descriptor.digest,
  };
  const download = async (content: PluginContent) => {
    for (const [index, layer] of manifest.layers.entries()) {
      const { digest } = await withRetries(async () => {
        const { data } = await repository.blob(layer.digest, 0, signal);
        return content.addLayer(data, layer.size, blobProgress(layer, 'Downloading', onProgress));
      }, signal);
      if (digest !== layer.digest) {
        throw new ShoalError(
          'invalid-argument',
          `verification failed for digest ${layer.digest}: the registry sent ${digest}`,
        );
      }
      await content.applyLayer(digest, index === 0, signal);
      onProgress({ id: shortId(digest), status: 'Complete' });
    }
    await content.addDocument(configBytes);
    await content.addDocument(bytes);
    return version;
  };
  return { reference, ...version, download };
}

/** Pushes a plugin to the repository that its name refers to. */
export async function pushPlugin(
  { name, manifestDigest }: PluginRecord,
  content: PluginContent,
  options: RegistryOptions,
  { auth, onProgress, signal }: Transfer,
): Promise<void> {
  const reference = parseReference(name);
  const bytes = await content.document(manifestDigest);
  const { config, layers } = pluginManifest(bytes, name);
  const repository = await PushRepository.open(reference, [], auth, options);
  for (const blob of [...layers, config]) {
    const exists = await repository.has(blob.digest, signal);
    if (!exists) {
      await repository.upload(blob, {
        mountFrom: undefined,
        read: (offset) => content.read(blob.digest, offset),
        onOffset: blobProgress(blob, 'Pushing', onProgress),
        signal,
      });
    }
    onProgress({ id: shortId(blob.digest), status: exists ? 'Layer already exists' : 'Pushed' });
  }
  const tag = reference.tag ?? manifestDigest;
  await repository.putManifest(tag, mediaTypeOf(bytes), bytes, signal);
  onProgress({ status: `${tag}: digest: ${manifestDigest} size: ${bytes.length}` });
}

function pluginManifest(bytes: Uint8Array, name: string): Manifest {
  const manifest = parseManifest(bytes);
  if (!isIndexDocument(manifest) && manifest.config.mediaType === PLUGIN_CONFIG) return manifest;
  throw new ShoalError(
    'invalid-argument',
    `did not find plugin config for specified reference ${name}: if it is an image, use "docker pull"`,
  );
}
