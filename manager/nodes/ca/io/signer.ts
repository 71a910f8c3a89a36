import { grantedLabels } from '../../../../shared/pki/io/labelled-token.ts';
import { isRecoverySigned, keyDigest } from '../../../../shared/pki/io/trust.ts';
import {
  isIssuedByAny,
  issuedKeyDigest,
  parseCertificate,
  rootDigest,
  signCsr,
  signServerCsr,
} from '../../../../shared/pki/io/x509.ts';
import type { CertificateSigner } from '../authority.ts';

/** Signs in this process with the cluster's CA key from the store. */
export const localSigner: CertificateSigner = {
  grantedLabels,
  sign: signCsr,
  signServer: signServerCsr,
  rootDigest,
  keyDigest,
  issuedKeyDigest,
  holderOf(certificatePem) {
    const { nodeId, role, clusterId } = parseCertificate(certificatePem);
    return role === undefined || nodeId === '' ? undefined : { nodeId, role, clusterId };
  },
  isIssuedByAny,
  isRecoverySigned,
};
