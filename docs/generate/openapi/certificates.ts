import { acmeSettingsJson } from '../../../agent/api/engine/json/certificates.ts';
import { DONE, returns, type Section } from './operation.ts';
import { array, boolean, fromCodec, object, oneOf, string, time } from './schema.ts';

const SETTINGS = fromCodec(acmeSettingsJson, {
  Directory:
    'The URL of the ACME directory, `letsencrypt` or `letsencrypt-staging`. Empty while ACME is disabled.',
  Email: 'The contact address of the account.',
  AcceptTerms: "Must be true. Accepts the certificate authority's terms of service.",
  CARoot:
    "PEM root certificates for the connection to the directory. If empty, the system's roots are used.",
  EABKeyID: 'The key ID for external account binding.',
  EABSecret: 'The name of a secret with the HMAC key for external account binding.',
  DNSForAll: 'Validates all names by DNS-01, instead of only wildcards.',
  Profile:
    'A certificate profile that the directory offers. If empty, the certificate authority chooses one.',
});

export const CERTIFICATES: Section = {
  name: 'Certificates',
  description: 'The TLS certificates of HTTP routes.',
  operations: {
    'GET /cluster/ingress/acme': {
      id: 'AcmeInspect',
      summary: 'Get the ACME settings',
      role: 'viewer',
      responses: returns('The settings.', SETTINGS),
    },
    'POST /cluster/ingress/acme': {
      id: 'AcmeEnable',
      summary: 'Enable ACME, or replace its settings',
      description: 'The request fails if the leader cannot read the directory.',
      role: 'admin',
      body: { schema: SETTINGS },
      responses: returns(
        'ACME is enabled.',
        object({
          Directory: string('The URL of the directory.'),
          TermsOfService: string('The URL of the accepted terms, or empty if there are none.'),
        }),
      ),
    },
    'DELETE /cluster/ingress/acme': {
      id: 'AcmeDisable',
      summary: 'Disable ACME',
      description: 'Issued certificates are used until they expire.',
      role: 'admin',
      responses: DONE,
    },
    'GET /cluster/ingress/certificates': {
      id: 'CertificateList',
      summary: 'List the certificates of the routes',
      role: 'viewer',
      isScoped: true,
      responses: returns(
        'The certificates, without their keys.',
        object({
          Roots: string("The PEM roots that verify the certificates from the cluster's CA."),
          Certificates: array(
            object({
              Host: string(),
              Source: oneOf(['', 'cluster', 'acme', 'secret']),
              Issuer: string(),
              'NotAfter?': time(),
              Pending: boolean('True while an ACME order is in progress.'),
              RenewalRequested: boolean('True until a requested renewal starts.'),
              Blocked: boolean('True if a rate limit or the configuration prevents an order.'),
              Failed: boolean('True if the last ACME attempt failed.'),
              Error: string('The current problem, or empty.'),
              'NextAttempt?': time(),
            }),
          ),
        }),
      ),
    },
    'POST /cluster/ingress/certificates/{host}/renew': {
      id: 'CertificateRenew',
      summary: 'Request the renewal of a certificate',
      description:
        'The renewal runs in the background. It skips the backoff, but not the rate limits.',
      role: 'operator',
      isScoped: true,
      responses: DONE,
    },
  },
};
