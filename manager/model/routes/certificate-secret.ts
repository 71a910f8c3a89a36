import { isShoalError } from '../../../shared/errors.ts';
import { type CertificateBundle, coversHost } from '../../../shared/pki/bundle.ts';
import { decodeText } from '../../../shared/text/decode.ts';
import type { ReadView } from '../../store/types.ts';
import { invalid, notFound } from '../errors.ts';
import { secretData } from '../secret-data.ts';

/** Parses a PEM file with a certificate chain and its key. Throws ShoalError `invalid-argument`. */
export type BundleReader = (data: Uint8Array) => CertificateBundle;

/** One secret can serve many hosts, and parsing it takes milliseconds. */
const parsed = new WeakMap<Uint8Array, CertificateBundle>();

/** Returns the certificate in a secret. Throws ShoalError if it is missing, unusable, or not valid for all `hosts`. */
export function secretCertificate(
  view: Pick<ReadView, 'byName'>,
  name: string,
  hosts: readonly string[],
  read: BundleReader,
): CertificateBundle {
  const data = secretData(view, name);
  if (data === undefined) throw notFound('certificate secret', name);
  let bundle = parsed.get(data);
  try {
    bundle ??= read(data);
  } catch (error) {
    if (!isShoalError(error)) throw error;
    throw invalid(`cannot use the certificate secret ${name}: ${error.message}`);
  }
  parsed.set(data, bundle);
  for (const host of hosts) {
    if (coversHost(bundle, host)) continue;
    throw invalid(
      `cannot use the certificate secret ${name}: its subject alternative names do not cover ${host}`,
    );
  }
  return bundle;
}

/** Returns the HMAC key for external account binding, or an empty string without one. Throws ShoalError. */
export function eabKeyOf(
  view: Pick<ReadView, 'byName'>,
  { eabSecret }: Readonly<{ eabSecret: string }>,
): string {
  if (eabSecret === '') return '';
  const data = secretData(view, eabSecret);
  if (data === undefined) throw notFound('EAB secret', eabSecret);
  const key = decodeText(data, `the EAB secret ${eabSecret}`).trim();
  if (/^[\w+/-]+={0,2}$/.test(key)) return key;
  throw invalid(`the EAB secret ${eabSecret} must contain only the HMAC key in base64url encoding`);
}
