import { splitReference } from '../../../shared/docker/reference.ts';
import { sha256 } from '../../image/io/digest.ts';
import { type Descriptor, OCI_CONFIG } from '../../image/manifest.ts';
import type { BuildRequest } from '../types.ts';

const STATEMENT = 'application/vnd.in-toto+json';
const PROVENANCE = 'https://slsa.dev/provenance/v0.2';
const SPDX = 'https://spdx.dev/Document';
/** BuildKit's SLSA build type. Shoal takes the same build parameters, so it uses the same type. */
const BUILD_TYPE = 'https://mobyproject.org/buildkit@v1';

export type ImageUsed = Readonly<{ reference: string; platform: string; digest: string }>;

export type BuildMetadata = Readonly<{
  request: BuildRequest;
  platform: string;
  images: readonly ImageUsed[];
  startedMs: number;
  endedMs: number;
  /** Whether the provenance includes the build arguments and the Dockerfile. */
  isWhole: boolean;
}>;

/** A statement about an image that is stored with it, such as provenance or an SBOM. */
export type Attestation = Readonly<{ type: string; predicate: object }>;

export type AttestationParts = Readonly<{
  blobs: readonly Readonly<{ descriptor: Descriptor; bytes: Uint8Array }>[];
  config: Descriptor;
  layers: readonly Descriptor[];
}>;

export const spdxAttestation = (predicate: object): Attestation => ({ type: SPDX, predicate });

/** Returns the SLSA provenance attestation, which describes how an image was built. */
export function provenance(facts: BuildMetadata): Attestation {
  const { request, platform, images, startedMs, endedMs, isWhole } = facts;
  const { name, content } = request.dockerfile;
  const named = (prefix: string, values: Readonly<Record<string, string | null>>) =>
    Object.entries(values).map(([key, value]) => [`${prefix}:${key}`, value ?? '']);
  const args = {
    ...(request.target && { target: request.target }),
    ...Object.fromEntries([...named('build-arg', request.args), ...named('label', request.labels)]),
  };
  const infos = [{ filename: name, data: Buffer.from(content).toString('base64') }];
  const details = {
    ...(request.attest?.vcs && { vcs: request.attest.vcs }),
    ...(isWhole && { source: { infos } }),
  };
  const predicate = {
    builder: { id: request.attest?.builderId ?? '' },
    buildType: BUILD_TYPE,
    materials: images.map((image) => ({
      uri: purl(image.reference, image.platform),
      digest: digestOf(image.digest),
    })),
    invocation: {
      configSource: { entryPoint: name },
      parameters: { frontend: 'dockerfile.v0', ...(isWhole && { args }) },
      environment: { platform },
    },
    metadata: {
      buildStartedOn: new Date(startedMs).toISOString(),
      buildFinishedOn: new Date(endedMs).toISOString(),
      completeness: { parameters: isWhole, environment: true, materials: false },
      reproducible: false,
      [`${BUILD_TYPE}#metadata`]: details,
    },
  };
  return { type: PROVENANCE, predicate };
}

/** Returns the blobs and descriptors that make up the attestation manifest of one image. */
export function attestationParts(
  image: Readonly<{ digest: string; names: readonly string[]; platform: string }>,
  attestations: readonly Attestation[],
): AttestationParts {
  const names =
    image.names.length === 0 ? ['_'] : image.names.map((name) => purl(name, image.platform));
  const subject = names.map((name) => ({ name, digest: digestOf(image.digest) }));
  const statements = attestations.map(({ type, predicate }) => {
    const body = {
      _type: 'https://in-toto.io/Statement/v0.1',
      predicateType: type,
      subject,
      predicate,
    };
    const { bytes, descriptor } = blobOf(STATEMENT, body);
    return {
      bytes,
      descriptor: { ...descriptor, annotations: { 'in-toto.io/predicate-type': type } },
    };
  });
  const layers = statements.map(({ descriptor }) => descriptor);
  const config = blobOf(OCI_CONFIG, {
    architecture: 'unknown',
    os: 'unknown',
    config: {},
    rootfs: { type: 'layers', diff_ids: layers.map(({ digest }) => digest) },
  });
  return { blobs: [...statements, config], config: config.descriptor, layers };
}

/** Adds the annotations that clients use to match an attestation manifest to an image in the index. */
export function attestationOf(manifest: Descriptor, imageDigest: string): Descriptor {
  return {
    ...manifest,
    annotations: {
      'vnd.docker.reference.digest': imageDigest,
      'vnd.docker.reference.type': 'attestation-manifest',
    },
    platform: { architecture: 'unknown', os: 'unknown' },
  };
}

function blobOf(mediaType: string, body: object) {
  const bytes = Buffer.from(JSON.stringify(body));
  return { bytes, descriptor: { mediaType, digest: sha256(bytes), size: bytes.length } };
}

function digestOf(digest: string): object {
  return { sha256: digest.slice('sha256:'.length) };
}

/** Returns the package URL of an image, such as `pkg:docker/alpine@3?platform=linux%2Famd64`. */
function purl(reference: string, platform: string): string {
  const { name, tag = 'latest' } = splitReference(reference);
  const escaped = name.split('/').map(encodeURIComponent).join('/');
  return `pkg:docker/${escaped}@${tag}?platform=${encodeURIComponent(platform)}`;
}
