import { readBundle } from '../../../../shared/pki/io/certificate-bundle.ts';
import { checkRoot } from '../../../../shared/pki/io/trust.ts';
import { createRootCa, crossSign } from '../../../../shared/pki/io/x509.ts';
import type { RootFactory } from '../../../api/control/deps.ts';

/** Creates and validates root certificates in this process. */
export const localRoots: RootFactory = {
  create: (nowMs) => createRootCa('swarm-ca', nowMs),
  crossSign,
  check: checkRoot,
  readBundle,
};
