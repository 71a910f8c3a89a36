import type { UpdateClusterRequest } from '../../../../shared/gen/shoal/v1/control.ts';
import type { ClusterSpec, ExternalCa, RootCa } from '../../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { invalid, precondition } from '../../../model/errors.ts';
import { externalSigner } from '../../../model/nodes/external-signer.ts';
import { beginRotation, type SigningRoot, signingRoot } from '../../../model/nodes/trust.ts';
import type { ControlDeps } from '../deps.ts';

/**
 * The cluster's configuration for signing node certificates. All external CAs belong to the root CA that currently
 * issues certificates. If there are any external CAs, they do the signing.
 */
type Signing = Readonly<{ rootCa: RootCa; externalCas: ExternalCa[] }>;
type Change = Readonly<{ request: UpdateClusterRequest; before: ClusterSpec; spec: ClusterSpec }>;

/**
 * Returns the signing configuration after an update. An external CA that is new, or that replaces the local key, must
 * first sign a test certificate.
 */
export async function nextSigning(
  deps: ControlDeps,
  root: RootCa,
  change: Change,
): Promise<Signing> {
  const { before, spec } = change;
  const present = signingRoot(root);
  const next = nextRoot(deps, root, change);
  const isSame = next === undefined || isSamePem(next.certificatePem, present.certificatePem);
  const { certificatePem } = isSame ? present : next;
  const { keyPem } = next ?? present;
  const isNew = (server: ExternalCa) => !before.externalCas.some((each) => sameValue(each, server));
  // Docker clients send the stored external CAs back with every update and have no way to remove them. The external CAs
  // are therefore removed when the request supplies another root or a signing key.
  const staysExternal = isSame && !next?.keyPem;
  const externalCas = spec.externalCas
    .filter((server) => staysExternal || isNew(server))
    .map((server) => ofRoot(server, certificatePem));
  if (
    keyPem === '' &&
    externalCas.length === 0 &&
    (next !== undefined || before.externalCas.length > 0)
  ) {
    throw invalid(
      'a CA certificate requires its private key or an external CA: use --ca-key or --external-ca',
    );
  }
  const rootCa = isSame
    ? withKey(root, keyPem)
    : beginRotation(root, next, await crossSigned(deps, root, before, next));
  for (const server of externalCas.filter((each) => next !== undefined || isNew(each))) {
    await (await externalSigner(deps)).check(
      server,
      rootCa.rotation?.crossSignedPem ?? certificatePem,
    );
  }
  return { rootCa, externalCas };
}

/**
 * Returns the root that the request supplies, a generated root for a forced rotation, or undefined if the root does not
 * change.
 */
function nextRoot(
  { roots, clock }: ControlDeps,
  root: RootCa,
  { request, before, spec }: Change,
): SigningRoot | undefined {
  const { rootCertificatePem: certificatePem, rootKeyPem: keyPem } = request;
  if (certificatePem === '' && keyPem !== '')
    throw invalid('a CA key requires its certificate: use --ca-cert');
  if (certificatePem === '')
    return spec.forceRotate === before.forceRotate ? undefined : roots.create(clock.now());
  // Skip the expiry check for the current signing root, because supplying that root's key may be the only way to rotate
  // to a new root.
  const isSigning = isSamePem(certificatePem, signingRoot(root).certificatePem);
  roots.check(certificatePem, keyPem, isSigning ? 0 : clock.now());
  return !isSigning && isSamePem(certificatePem, root.certificatePem)
    ? undefined
    : { certificatePem, keyPem };
}

async function crossSigned(
  deps: ControlDeps,
  root: RootCa,
  { externalCas }: ClusterSpec,
  next: SigningRoot,
): Promise<string> {
  if (root.rotation !== undefined) {
    throw precondition(
      'a root certificate rotation is already in progress: wait for it to finish, or remove the nodes whose TLS status in `docker node ls` is "Needs Rotation"',
    );
  }
  if (root.keyPem !== '') return deps.roots.crossSign(next.certificatePem, root, deps.clock.now());
  if (next.keyPem !== '') return (await externalSigner(deps)).crossSign(externalCas, next);
  throw precondition(
    'cannot rotate from one external root to another: run "shoal cluster ca --rotate" in between',
  );
}

function ofRoot(server: ExternalCa, certificatePem: string): ExternalCa {
  if (server.certificatePem === '' || isSamePem(server.certificatePem, certificatePem))
    return { ...server, certificatePem };
  throw invalid(
    `external CA ${server.url} does not match the current root certificate: use "shoal cluster ca --rotate --ca-cert FILE --external-ca ..."`,
  );
}

function withKey(root: RootCa, keyPem: string): RootCa {
  return root.rotation ? { ...root, rotation: { ...root.rotation, keyPem } } : { ...root, keyPem };
}

function isSamePem(a: string, b: string): boolean {
  return a.replaceAll(/\s/g, '') === b.replaceAll(/\s/g, '');
}
