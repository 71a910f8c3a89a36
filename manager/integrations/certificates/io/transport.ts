import type { Agent, IncomingHttpHeaders } from 'node:http';
import { messageOf } from '../../../../shared/errors.ts';
import { readLimited, sendRequest } from '../../../../shared/io/http-request.ts';
import { asObject, asString } from '../../../../shared/json/fields.ts';
import type { ProxySettings } from '../../../../shared/model/network/http-proxy.ts';
import { retryAfterMs } from '../../../../shared/net/retry-after.ts';
import { SHOAL_VERSION } from '../../../../shared/version.ts';
import { proxiedAgent } from '../../outbound/io/proxied-agent.ts';
import { AcmeError } from '../types.ts';

const TIMEOUT_MS = 60_000;
const MAX_RESPONSE_BYTES = 1 << 20;
const MAX_URL_LENGTH = 2_000;

export type AcmeResponse = Readonly<{
  status: number;
  headers: IncomingHttpHeaders;
  data: unknown;
}>;

/** Sends HTTPS requests to an ACME server, through the host's proxy if it has one. It follows no redirects. */
export class AcmeTransport {
  readonly #agent: Agent;
  readonly #signal: AbortSignal;

  constructor(caPem: string, proxies: ProxySettings, signal: AbortSignal) {
    this.#signal = signal;
    this.#agent = proxiedAgent(caPem, proxies);
  }

  /** Returns the response, with its JSON parsed. Throws if there is no response. */
  async send(
    method: string,
    address: string,
    body?: string,
    timeoutMs = TIMEOUT_MS,
  ): Promise<AcmeResponse> {
    const url = checkedUrl(address);
    try {
      const response = await sendRequest({
        url,
        method,
        body,
        secure: true,
        agent: this.#agent,
        headers: {
          'user-agent': `shoal/${SHOAL_VERSION}`,
          ...(body && { 'content-type': 'application/jose+json' }),
        },
        signal: AbortSignal.any([this.#signal, AbortSignal.timeout(timeoutMs)]),
      });
      const text = (await readLimited(response.body, MAX_RESPONSE_BYTES)).toString();
      const isJson = text !== '' && /json/.test(response.headers['content-type'] ?? '');
      return {
        status: response.status,
        headers: response.headers,
        data: isJson ? parsedOrText(text) : text,
      };
    } catch (error) {
      this.#signal.throwIfAborted();
      const { code = '' } = error as { code?: string };
      const reason = /SELF_SIGNED|UNABLE_TO_(GET|VERIFY)/.test(code)
        ? 'its certificate is signed by an unknown authority: pass the root certificate to "shoal cert acme enable --ca-root"'
        : messageOf(error) || code;
      throw new Error(`cannot reach the ACME server ${url.host}: ${reason}`, { cause: error });
    }
  }
}

/** Returns malformed JSON as text, which has no fields, so that the response's status is not lost. */
function parsedOrText(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}

/** Parses a URL that the ACME server sent. */
export function checkedUrl(address: string): URL {
  const url = address.length > MAX_URL_LENGTH ? null : URL.parse(address);
  if (url?.protocol === 'https:') return url;
  throw new Error('the ACME server sent a URL that is not a valid https URL');
}

/** Converts an error response, which normally has a problem document (RFC 7807). */
export function problemOf(response: AcmeResponse, nowMs: number): AcmeError {
  const { status, headers, data } = response;
  const type = asString(asObject(data).type).replace('urn:ietf:params:acme:error:', '');
  const detail = [type, asString(asObject(data).detail)].filter((part) => part !== '').join(': ');
  const message = `the ACME server returned status ${status}${detail && `: ${detail}`}`;
  return new AcmeError(message, { status, type, retryAfterMs: retryAfterMs(headers, nowMs) ?? 0 });
}
