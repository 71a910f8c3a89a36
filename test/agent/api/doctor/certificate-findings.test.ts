import test from 'ava';
import { certificateFindings } from '../../../../agent/api/doctor/certificate-findings.ts';
import { CertificateState } from '../../../../shared/gen/shoal/v1/certificates.ts';

const stateOf = (fields: Partial<CertificateState>) =>
  CertificateState.fromPartial({
    host: 'a.example.com',
    source: 'acme',
    notAfterMs: 9_000,
    alertAtMs: 8_000,
    ...fields,
  });

test('certificateFindings() explains each state of a certificate', (t) => {
  const challenge = {
    failed: true,
    error: 'the http-01 challenge failed: NXDOMAIN',
    nextAttemptAtMs: 5_000,
  };
  const cases: [Partial<CertificateState>, boolean, RegExp][] = [
    [{}, true, /^ok/],
    [{ source: 'cluster' }, false, /^warning ACME is disabled.*acme enable/],
    [{ source: 'cluster', pending: true }, true, /^warning .*in progress/],
    [
      { source: 'cluster', ...challenge },
      true,
      /^problem .*NXDOMAIN \(next attempt at 1970-01-01T00:00:05Z\).*AAAA.*renew/,
    ],
    [challenge, true, /^warning .*was not renewed/],
    [{ ...challenge, alertAtMs: 500 }, true, /^problem .*was not renewed/],
    [
      { source: 'cluster', blocked: true, error: 'rate limit: 4 orders' },
      true,
      /wait for the next attempt$/,
    ],
    [{ source: 'secret', alertAtMs: 500 }, true, /^warning .*expires at.*create a secret/],
    [{ source: 'secret', alertAtMs: 500, notAfterMs: 900 }, true, /^problem .*expired at/],
    [{ source: '' }, true, /^problem .*no certificate/],
  ];
  for (const [fields, acmeEnabled, expected] of cases) {
    const found = certificateFindings({ certificates: [stateOf(fields)], acmeEnabled }, 1_000);
    t.is(found.length, 1);
    t.regex(found.map(({ level, text, remedy }) => `${level} ${text} ${remedy}`).join(), expected);
  }
});

test('certificateFindings() reports nothing without routes, and summarizes many problems', (t) => {
  t.deepEqual(certificateFindings({ certificates: [], acmeEnabled: true }, 0), []);
  const certificates = Array.from({ length: 50 }, () => stateOf({ source: '' }));
  t.regex(certificateFindings({ certificates, acmeEnabled: true }, 0)[20]?.text ?? '', /^30 more/);
});
