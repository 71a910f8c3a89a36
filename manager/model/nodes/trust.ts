import type { ClusterSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import { FormerRoot, type RootCa } from '../../../shared/gen/shoal/v1/objects.ts';
import { certExpiryMs } from '../../../shared/model/cluster/cluster-spec.ts';

/**
 * Time for which a root CA is retained after it was rotated out, so that a node that was offline can still rejoin with
 * a certificate from that root.
 */
const FORMER_ROOT_TTL_MS = 365 * 24 * 3_600_000;
/** Maximum number of former roots. Each adds a certificate to every TLS handshake. */
const MAX_FORMER = 4;

/** The default and minimum certificate validity, as in Swarm. */
const DEFAULT_VALIDITY_MS = 90 * 24 * 3_600_000;
const MIN_VALIDITY_MS = 3_600_000;

/** A root certificate and its key. The key is empty if only an external CA has it. */
export type SigningRoot = Readonly<{ certificatePem: string; keyPem: string }>;

/** Returns the root that issues certificates. During a rotation, this is the new root. */
export function signingRoot(root: RootCa): SigningRoot {
  return root.rotation ?? root;
}

/** Returns the roots that nodes trust. During a rotation, these are both the old and the new root. */
export function trustedRootsPem(root: RootCa): string {
  return root.certificatePem + (root.rotation?.certificatePem ?? '');
}

/**
 * Returns the cross-signed certificates that follow a node's certificate in a handshake. They link the signing root to
 * the oldest retained root, so that a node that was offline during rotations can still verify the managers.
 */
export function chainPem(root: RootCa, nowMs: number): string {
  const former = root.former.filter(({ untilMs }) => untilMs > nowMs);
  const links = [root.rotation, ...former].map((link) => link?.crossSignedPem ?? '');
  return links.join('');
}

/** Returns all current and retained roots, for checking whether this cluster issued a node certificate. */
export function knownRootsPem(root: RootCa, nowMs: number): string {
  const former = root.former.filter(({ untilMs }) => untilMs > nowMs);
  return trustedRootsPem(root) + former.map(({ certificatePem }) => certificatePem).join('');
}

/** Returns the validity period for new certificates. */
export function validityMsOf(spec: ClusterSpec | undefined): number {
  const configuredMs = certExpiryMs(spec);
  return configuredMs > 0 ? Math.max(MIN_VALIDITY_MS, configuredMs) : DEFAULT_VALIDITY_MS;
}

/** Starts a root rotation. `next` becomes the signing root, and both roots are trusted. */
export function beginRotation(root: RootCa, next: SigningRoot, crossSignedPem: string): RootCa {
  const { certificatePem, keyPem } = next;
  return { ...root, rotation: { certificatePem, keyPem, crossSignedPem } };
}

/** Finishes a root rotation. The old root is no longer trusted, but is retained for nodes that were offline. */
export function finishRotation(root: RootCa, nowMs: number): RootCa {
  const { rotation, certificatePem, former } = root;
  if (rotation === undefined) return root;
  const dropped = FormerRoot.fromPartial({
    certificatePem,
    crossSignedPem: rotation.crossSignedPem,
    untilMs: nowMs + FORMER_ROOT_TTL_MS,
  });
  return {
    ...root,
    certificatePem: rotation.certificatePem,
    keyPem: rotation.keyPem,
    rotation: undefined,
    former: [dropped, ...former.filter(({ untilMs }) => untilMs > nowMs)].slice(0, MAX_FORMER),
  };
}
