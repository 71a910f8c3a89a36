import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { AcmeDirectory, AcmeSettings } from '../../../../shared/gen/shoal/v1/certificates.ts';
import { asObject, asString } from '../../../../shared/json/fields.ts';
import { isProfileName } from '../../../../shared/model/http/acme.ts';
import type { ProxySettings } from '../../../../shared/model/network/http-proxy.ts';
import { AcmeTransport, problemOf } from './transport.ts';

/** Shorter than the deadline of the call, so that the user receives the cause. */
const TIMEOUT_MS = 8_000;
const MAX_PROFILES = 100;

/** Reads an ACME directory, without using or creating an account. Throws ShoalError `failed-precondition`. */
export async function readDirectory(
  { directory, caPem }: Pick<AcmeSettings, 'directory' | 'caPem'>,
  proxies: ProxySettings,
  signal: AbortSignal,
): Promise<AcmeDirectory> {
  try {
    const response = await new AcmeTransport(caPem, proxies, signal).send(
      'GET',
      directory,
      undefined,
      TIMEOUT_MS,
    );
    if (response.status !== 200) throw problemOf(response, 0);
    if (asString(asObject(response.data).newOrder) === '')
      throw new Error('the URL is not an ACME directory');
    const meta = asObject(response.data).meta;
    return {
      termsUrl: URL.parse(asString(asObject(meta).termsOfService))?.href ?? '',
      requiresEab: asObject(meta).externalAccountRequired === true,
      profiles: Object.keys(asObject(meta).profiles ?? {})
        .filter(isProfileName)
        .slice(0, MAX_PROFILES),
    };
  } catch (error) {
    signal.throwIfAborted();
    throw new ShoalError(
      'failed-precondition',
      `cannot read the ACME directory: ${messageOf(error)}`,
    );
  }
}
