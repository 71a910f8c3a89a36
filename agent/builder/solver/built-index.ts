import type { Clock } from '../../../shared/clock.ts';
import type { StoppedRoots } from '../../containers/runtime/mounts/io/container-root.ts';
import type { OciMount } from '../../containers/runtime/spec/oci.ts';
import { manifestLabels } from '../../image/gc-labels.ts';
import type { ContainerdImages } from '../../image/images.ts';
import { sha256 } from '../../image/io/digest.ts';
import type { ImageStore } from '../../image/io/image-store.ts';
import { manifestDocument, storeIndex } from '../../image/io/load.ts';
import { type Descriptor, OCI_MANIFEST } from '../../image/manifest.ts';
import { referencesOf } from '../../image/owner.ts';
import type { LayersTarget } from '../../image/source.ts';
import type { NewNames } from '../../image/types.ts';
import { parsePlatform } from '../language/platform.ts';
import type { Annotation, BuildEvent, Built, Origin } from '../types.ts';
import { annotationsField, checkPlatforms } from './annotations.ts';
import {
  type Attestation,
  attestationOf,
  attestationParts,
  spdxAttestation,
} from './attestations.ts';
import type { BuiltImage } from './built.ts';
import { withExportProgress } from './export-progress.ts';
import { viewOf } from './io/snapshots.ts';
import { sendSteps } from './shared-cache.ts';

export type BuiltIndexDeps = Readonly<{
  images: ContainerdImages;
  /** Returns an SPDX document that lists the packages of an image. */
  packages: (
    image: Readonly<{ id: string; chainId: string }>,
    name: string,
    signal: AbortSignal,
  ) => Promise<object>;
  roots: StoppedRoots;
  clock: Clock;
}>;

/** An image index that combines builds for several platforms, or a build and its attestations. */
export class BuiltIndex implements Built {
  readonly #deps: BuiltIndexDeps;
  readonly #parts: readonly [BuiltImage, ...BuiltImage[]];

  constructor(deps: BuiltIndexDeps, parts: readonly [BuiltImage, ...BuiltImage[]]) {
    this.#deps = deps;
    this.#parts = parts;
  }

  get config() {
    return this.#parts[0].config;
  }

  get platform(): string {
    return this.#parts.map(({ platform }) => platform).join(',');
  }

  store(
    names: NewNames,
    onEvent: (event: BuildEvent) => void,
    signal: AbortSignal,
    annotations: readonly Annotation[] = [],
  ): Promise<Readonly<{ imageId: string; manifestDigest: string }>> {
    const { images, clock } = this.#deps;
    const id = sha256(`export ${this.#parts.map(({ files }) => files.id).join(' ')}`);
    const references = referencesOf(names);
    return withExportProgress(id, clock, onEvent, async (show) => {
      checkPlatforms(annotations, this.platform.split(','));
      const image = await images.add(names, async (store, lease) => {
        const [manifests, documents]: [Descriptor[], Descriptor[]] = [[], []];
        for (const part of this.#parts) {
          const written = await part.writeImage(store, lease, show, annotations, signal);
          const { variant, ...platform } = parsePlatform(part.platform, part.platform);
          const isAttested = part.request.attest !== undefined;
          // Attestations reference the manifest by digest. Compress the layers now so that a push does not change that
          // digest.
          const sent = isAttested ? await images.compressed(written, lease, signal) : written;
          manifests.push({
            ...sent,
            platform: { ...platform, ...(variant && { variant }) },
            ...annotationsField(annotations, 'manifest-descriptor', part.platform),
          });
          if (!isAttested) continue;
          documents.push(
            await show('generating attestations', () =>
              this.#attest(part, sent.digest, references, store, lease, signal),
            ),
          );
        }
        manifests.push(...documents);
        return storeIndex({ manifests, ...annotationsField(annotations, 'index') }, store, lease);
      });
      for (const name of references) await show(`naming to ${name}`, async () => undefined);
      return { imageId: image.id, manifestDigest: image.targetDigest };
    });
  }

  async #attest(
    part: BuiltImage,
    digest: string,
    names: readonly string[],
    store: ImageStore,
    lease: string,
    signal: AbortSignal,
  ): Promise<Descriptor> {
    const { packages } = this.#deps;
    const { request, platform } = part;
    const attestations: Attestation[] = [];
    if (request.attest?.sbom) {
      const image = await part.unpacked(signal);
      attestations.push(spdxAttestation(await packages(image, names[0] ?? image.id, signal)));
    }
    if (request.attest?.provenance !== undefined) {
      attestations.push(await part.provenance(request.attest.provenance === 'max', signal));
    }
    const parts = attestationParts({ digest, names, platform }, attestations);
    for (const { bytes, descriptor } of parts.blobs) {
      await store.content.writeBytes(bytes, { lease, digest: descriptor.digest });
    }
    const { config, layers } = parts;
    const manifest = manifestDocument({ config, layers });
    const labels = manifestLabels({ config, layers });
    await store.content.writeBytes(manifest.bytes, { lease, digest: manifest.digest, labels });
    const { length: size } = manifest.bytes;
    return attestationOf({ mediaType: OCI_MANIFEST, digest: manifest.digest, size }, digest);
  }

  async shareSteps(to: LayersTarget, all: boolean, signal: AbortSignal): Promise<Descriptor> {
    const steps = [];
    for (const part of this.#parts) steps.push(...(await part.sharedSteps(all, signal)));
    return sendSteps(this.#deps.images, steps, to, signal);
  }

  async origins(signal: AbortSignal): Promise<readonly Origin[]> {
    return (await Promise.all(this.#parts.map((part) => part.origins(signal)))).flat();
  }

  /** For a multi-platform build, the root contains one directory per platform, such as `linux_arm64`. */
  withRoot<T>(use: (directory: string) => Promise<T>): Promise<T> {
    const [first, ...others] = this.#parts;
    if (others.length === 0) return first.withRoot(use);
    const { roots, clock } = this.#deps;
    const id = `index-${clock.now()}-${Math.trunc(clock.monotonicMs())}`;
    const show = (
      [part, ...rest]: readonly BuiltImage[],
      shown: readonly OciMount[],
    ): Promise<T> => {
      if (part === undefined)
        return roots.withMounted([viewOf([])], shown, { id, readOnly: true }, use);
      const destination = `/${part.platform.replaceAll('/', '_')}`;
      return part.withRoot((source) =>
        show(rest, [...shown, { type: 'bind', source, destination, options: ['rbind', 'ro'] }]),
      );
    };
    return show(this.#parts, []);
  }

  /** Does nothing. The caller closes the individual builds that this index combines. */
  close(): Promise<void> {
    return Promise.resolve();
  }
}
