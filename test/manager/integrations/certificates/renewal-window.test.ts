import test from 'ava';
import { certificateId } from '../../../../manager/integrations/certificates/renewal-window.ts';
import { certificateBody, nameOf, signed } from '../../../../shared/pki/certificate.ts';
import { sequence } from '../../../../shared/pki/der.ts';
import { toPem } from '../../../../shared/pki/pem.ts';
import fc from '../../../support/properties.ts';

// The key ID and the serial number are those of the example in RFC 9773, section 4.1.
const name = nameOf({ commonName: 'example' });
const body = certificateBody({
  serial: Buffer.from('87654321', 'hex'),
  authorityKeyId: Buffer.from('69885B6B87464041E1B37B847BA0AE2CDE01C8D4', 'hex'),
  subjectKeyId: Uint8Array.of(1),
  issuer: name,
  subject: name,
  notBeforeMs: 0,
  notAfterMs: 1_000,
  publicKey: sequence(),
  isAuthority: false,
  dnsNames: ['example.com'],
});
const CERTIFICATE = signed(body, Uint8Array.of(0));

test('certificateId() keeps the leading zero of a serial number', (t) => {
  t.is(certificateId(toPem('CERTIFICATE', CERTIFICATE)), 'aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE');
  t.is(certificateId(''), undefined);
});

test('certificateId() returns a safe path segment or nothing for a damaged certificate', (t) => {
  fc.assert(
    fc.property(fc.nat(CERTIFICATE.length - 1), fc.nat(255), (at, byte) => {
      t.regex(
        certificateId(toPem('CERTIFICATE', CERTIFICATE.with(at, byte))) ?? '.',
        /^[\w-]*\.[\w-]*$/,
      );
    }),
    { seed: 7, numRuns: 500 },
  );
});
