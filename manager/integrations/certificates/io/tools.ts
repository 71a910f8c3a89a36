import { readBundle } from '../../../../shared/pki/io/certificate-bundle.ts';
import {
  allowsIntermediate,
  createIngressCa,
  createKeyPem,
  issueRouteCertificate,
} from '../../../../shared/pki/io/ingress-ca.ts';
import type { CertificateTools } from '../types.ts';

export const certificateTools: CertificateTools = {
  createKey: createKeyPem,
  allowsIntermediate,
  createCa: createIngressCa,
  issue: issueRouteCertificate,
  readBundle,
};
