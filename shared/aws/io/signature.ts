import { hash } from 'node:crypto';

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

export const EMPTY_HASH = hash('sha256', '');

/** Signs a request with AWS Signature Version 4. Returns the encoded request target and the headers to send. */
export async function signed(
  { service, method, host, path, query, headers, bodyHash, atMs }: AwsRequest,
  region: string,
  { id, secret, sessionToken }: AwsKeys,
): Promise<Readonly<{ target: string; headers: Readonly<Record<string, string>> }>> {
  const { AwsV4Signer } = await import('aws4fetch');
  // The signer decodes an S3 path. Encoding the slashes keeps the URL from resolving `.` and `..` in a key.
  const urlPath = service === 's3' ? `/${encodeURIComponent(path.slice(1))}` : path;
  const signer = new AwsV4Signer({
    method,
    // The scheme is not signed. Unlike http and https, this one has no default port that the URL would drop.
    url: `aws://${host}${urlPath}?${new URLSearchParams(query)}`,
    headers: { ...headers, 'x-amz-content-sha256': bodyHash },
    allHeaders: true,
    datetime: new Date(atMs).toISOString().replace(/[-:]|\.\d+/g, ''),
    service,
    region,
    accessKeyId: id,
    secretAccessKey: secret,
    sessionToken,
  });
  const { encodedPath, encodedSearch } = signer;
  return {
    target: encodedSearch === '' ? encodedPath : `${encodedPath}?${encodedSearch}`,
    headers: { ...Object.fromEntries((await signer.sign()).headers), host },
  };
}
