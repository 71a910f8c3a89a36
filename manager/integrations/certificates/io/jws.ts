// The signatures of ACME requests (RFC 8555, section 6.2). Account keys are always ECDSA P-256.
import { createHash, createHmac, createPrivateKey, type KeyObject, sign } from 'node:crypto';

/** A JSON Web Signature in the flattened JSON serialization (RFC 7515). */
type Jws = Readonly<{ protected: string; payload: string; signature: string }>;

export class AccountKey {
  /** The public key. Its members are in the order that a thumbprint requires (RFC 7638). */
  readonly jwk: Readonly<Record<'crv' | 'kty' | 'x' | 'y', string | undefined>>;
  readonly #key: KeyObject;

  constructor(keyPem: string) {
    this.#key = createPrivateKey(keyPem);
    const { crv, kty, x, y } = this.#key.export({ format: 'jwk' });
    this.jwk = { crv, kty, x, y };
  }

  /** Signs a request. Without a payload, the result is a POST-as-GET request. */
  sign(header: object, payload: object | undefined): Jws {
    return jwsOf({ alg: 'ES256', ...header }, payload, (input) =>
      sign('sha256', input, { key: this.#key, dsaEncoding: 'ieee-p1363' }),
    );
  }

  /** Returns the external account binding for this key (RFC 8555, section 7.3.4). */
  binding(url: string, keyId: string, hmacKey: string): Jws {
    return jwsOf({ alg: 'HS256', kid: keyId, url }, this.jwk, (input) =>
      createHmac('sha256', Buffer.from(hmacKey, 'base64url')).update(input).digest(),
    );
  }

  /** Returns the key authorization for http-01, or the value of the TXT record for dns-01. */
  challengeResponse(type: 'http-01' | 'dns-01', token: string): string {
    const authorization = `${token}.${sha256(JSON.stringify(this.jwk))}`;
    return type === 'http-01' ? authorization : sha256(authorization);
  }
}

function jwsOf(header: object, payload: object | undefined, mac: (input: Buffer) => Buffer): Jws {
  const encode = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url');
  const parts = { protected: encode(header), payload: payload ? encode(payload) : '' };
  const signature = mac(Buffer.from(`${parts.protected}.${parts.payload}`));
  return { ...parts, signature: signature.toString('base64url') };
}

function sha256(text: string): string {
  return createHash('sha256').update(text).digest('base64url');
}
