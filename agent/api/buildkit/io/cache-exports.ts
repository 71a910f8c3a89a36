import type { Clock } from '../../../../shared/clock.ts';
import { parseReference } from '../../../../shared/docker/reference.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import type { CacheOptionsEntry } from '../../../../shared/gen/buildkit/control.ts';
import type { Built } from '../../../builder/types.ts';
import { sha256 } from '../../../image/io/digest.ts';
import type { LayersTarget } from '../../../image/source.ts';
import type { BuildsDeps } from '../builds.ts';
import { internalStep } from '../internal-step.ts';
import type { SessionInputs } from '../session-inputs.ts';
import { SessionBlobs } from './session-blobs.ts';

/** Response key of the manifest descriptor, which the client records in its cache directory. */
const MANIFEST = 'cache.manifest';

/** Implements `--cache-to` by exporting the results of a build's steps for use by builds on other hosts. */
export async function exportCache(
  deps: Readonly<{ inputs: SessionInputs; clock: Clock }>,
  built: Built,
  { type, attrs }: CacheOptionsEntry,
  { session, onEvent, signal }: Parameters<BuildsDeps['exportCache']>[2],
): Promise<Readonly<Record<string, string>>> {
  const { mode = 'min', ref = '', dest = '' } = attrs;
  const steps = { onEvent, digest: sha256, clock: deps.clock };
  const share = (what: string, to: LayersTarget) =>
    internalStep(steps, `exporting cache to ${what}`, 'cache', () =>
      built.shareSteps(to, mode === 'max', signal),
    );
  if (type === 'local') {
    const { mediaType, digest, size } = await share(
      'client directory',
      new SessionBlobs(session, dest),
    );
    return { [MANIFEST]: JSON.stringify({ mediaType, digest, size }) };
  }
  if (ref === '') {
    throw new ShoalError('invalid-argument', '--cache-to type=registry requires ref=NAME');
  }
  const client = deps.inputs.client(session);
  try {
    const auth = await client.secrets.credentials(parseReference(ref).domain, signal);
    await share('registry', { reference: ref, auth });
    return {};
  } finally {
    await client.close();
  }
}
