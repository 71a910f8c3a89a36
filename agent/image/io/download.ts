import { ShoalError } from '../../../shared/errors.ts';
import { NO_PROXIES } from '../../../shared/model/network/http-proxy.ts';
import { bodyOf, HttpClient } from '../../host/http/io/http.ts';
import type { DownloadedUrl, UrlVersion } from '../types.ts';
import type { RegistryOptions } from './registry-host.ts';

/**
 * Makes a conditional request with the validators of an earlier response. Returns undefined if the content has not
 * changed.
 */
export async function downloadChanged(
  url: string,
  { etag, lastModified }: UrlVersion,
  { proxies = NO_PROXIES }: Pick<RegistryOptions, 'proxies'>,
  signal: AbortSignal,
): Promise<DownloadedUrl | undefined> {
  if (!URL.canParse(url)) throw new ShoalError('invalid-argument', `"${url}" is not a URL`);
  const headers = {
    ...(etag && { 'if-none-match': etag }),
    ...(lastModified && { 'if-modified-since': lastModified }),
  };
  const response = await new HttpClient({ proxies }).fetch(url, { headers, signal });
  const isConditional = Object.keys(headers).length > 0;
  if (response.status === 304 && isConditional) {
    response.body.resume();
    return undefined;
  }
  if (response.status !== 200) {
    response.body.resume();
    throw new ShoalError('unavailable', `Get "${response.url}": HTTP status ${response.status}`);
  }
  const { etag: newEtag, 'last-modified': modified } = response.headers;
  const version = {
    ...(newEtag && { etag: newEtag }),
    ...(modified && { lastModified: modified }),
  };
  return { version, data: bodyOf(response) };
}
