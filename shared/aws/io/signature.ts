import { createHash, createHmac } from 'node:crypto';

export type AwsKeys = Readonly<{ id: string; secret: string; sessionToken: string }>;

export type AwsRequest = Readonly<{
  /** The AWS service name used in signatures, such as `s3` or `logs`. */
  service: string;
  method: string;
  /** The value of the Host header, including the port if the URL has one. */
  host: string;
  /** The path, before percent-encoding. */
  path: string;
  query: Readonly<Record<string, string>>;
  /** Additional headers to sign, with lowercase names. */
  headers?: Readonly<Record<string, string>>;
  /** SHA-256 of the body, in hex. */
  bodyHash: string;
  atMs: number;
}>;

const ALGORITHM = 'AWS4-HMAC-SHA256';
export const EMPTY_HASH = sha256('');

/** Signs a request with AWS Signature Version 4. Returns the encoded request target and the headers to send. */
export function signed(
  { service, method, host, path, query, headers: own, bodyHash, atMs }: AwsRequest,
  region: string,
  { id, secret, sessionToken }: AwsKeys,
): Readonly<{ target: string; headers: Readonly<Record<string, string>> }> {
  const time = new Date(atMs)
    .toISOString()
    .replace(/\.\d+Z$/, 'Z')
    .replaceAll(/[-:]/g, '');
  const day = time.slice(0, 8);
  const headers: Record<string, string> = {
    ...own,
    host,
    'x-amz-content-sha256': bodyHash,
    'x-amz-date': time,
    ...(sessionToken !== '' && { 'x-amz-security-token': sessionToken }),
  };
  const encodedPath = path.split('/').map(encoded).join('/');
  const encodedQuery = Object.entries(query)
    .map(([name, value]) => `${encoded(name)}=${encoded(value)}`)
    .sort()
    .join('&');
  const names = Object.keys(headers).sort();
  const canonical = [
    method,
    encodedPath,
    encodedQuery,
    ...names.map((name) => `${name}:${headers[name]}`),
    '',
    names.join(';'),
    bodyHash,
  ].join('\n');
  const scope = `${day}/${region}/${service}/aws4_request`;
  const key = [day, region, service, 'aws4_request'].reduce<Buffer | string>(
    (from, part) => hmac(from, part),
    `AWS4${secret}`,
  );
  const signature = hmac(key, [ALGORITHM, time, scope, sha256(canonical)].join('\n')).toString(
    'hex',
  );
  return {
    target: encodedQuery === '' ? encodedPath : `${encodedPath}?${encodedQuery}`,
    headers: {
      ...headers,
      authorization: `${ALGORITHM} Credential=${id}/${scope}, SignedHeaders=${names.join(';')}, Signature=${signature}`,
    },
  };
}

/** Percent-encodes everything except letters, digits and `-._~`, as AWS requires. */
function encoded(text: string): string {
  return encodeURIComponent(text).replace(
    /[!'()*]/g,
    (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}

function sha256(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}

function hmac(key: Buffer | string, text: string): Buffer {
  return createHmac('sha256', key).update(text).digest();
}
