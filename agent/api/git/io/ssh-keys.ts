import { generateKeyPairSync } from 'node:crypto';
import type { HostKeyJson } from '../../../../shared/docker/api/git.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import type { GitAddress } from '../../../../shared/git/address.ts';
import { fingerprintOf } from '../../../../shared/git/io/fingerprint.ts';
import type { RunSandboxed } from '../types.ts';

const KEY_TYPE = 'ssh-ed25519';
const KEY_BYTES = 32;
/** The types of host keys, in the order in which OpenSSH prefers them. */
const HOST_KEY_TYPES = ['ed25519', 'ecdsa', 'rsa'];
const SCAN_SECONDS = 10;

/** Returns a new Ed25519 key pair in OpenSSH's formats. Only recent versions of OpenSSH read such a key as PKCS #8. */
export function generateSshKey(
  comment: string,
): Readonly<{ privateKey: string; publicKey: string }> {
  const pair = generateKeyPairSync('ed25519', {
    publicKeyEncoding: { type: 'spki', format: 'der' },
    privateKeyEncoding: { type: 'pkcs8', format: 'der' },
  });
  const [point, seed] = [pair.publicKey.subarray(-KEY_BYTES), pair.privateKey.subarray(-KEY_BYTES)];
  const publicPart = fields(KEY_TYPE, point);
  // The two equal integers at the start only detect a wrong passphrase.
  const secret = Buffer.concat([
    Buffer.alloc(8),
    publicPart,
    fields(Buffer.concat([seed, point]), comment),
  ]);
  const padding = Buffer.from([1, 2, 3, 4, 5, 6, 7].slice(0, -secret.length & 7));
  const file = Buffer.concat([
    Buffer.from('openssh-key-v1\0'),
    fields('none', 'none', ''),
    uint32(1),
    fields(publicPart, Buffer.concat([secret, padding])),
  ]);
  const lines = file.toString('base64').replace(/.{1,70}/g, '$&\n');
  const label = 'OPENSSH PRIVATE KEY';
  return {
    privateKey: `-----BEGIN ${label}-----\n${lines}-----END ${label}-----\n`,
    publicKey: `${KEY_TYPE} ${publicPart.toString('base64')} ${comment}`,
  };
}

/** Returns the keys that an SSH server presents to this host. Throws ShoalError `failed-precondition` if there is none. */
export async function scanHostKey(
  run: RunSandboxed,
  { host, port }: GitAddress,
  signal: AbortSignal,
): Promise<HostKeyJson> {
  const options = ['-T', String(SCAN_SECONDS), '-p', String(port), '-t', HOST_KEY_TYPES.join()];
  const argv = ['ssh-keyscan', ...options, host];
  const { stdout } = await run({ kind: 'git', argv, env: [], workingDirectory: '/' }, signal);
  const keys = stdout.split('\n').flatMap((line) => /^[^#\s]+ (\S+ \S+)$/.exec(line)?.[1] ?? []);
  const [preferred, ...Others] = HOST_KEY_TYPES.flatMap((type) =>
    keys.filter((key) => key.split(' ')[0]?.includes(type)),
  ).map((Key) => ({ Key, Fingerprint: fingerprintOf(Key) }));
  if (preferred !== undefined) return { ...preferred, Others };
  throw new ShoalError(
    'failed-precondition',
    `no SSH server responds at port ${port} of ${host}: check the URL, and that the managers can connect to it`,
  );
}

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

/** Encodes values as SSH strings, each of which follows its length. */
function fields(...values: readonly (string | Buffer)[]): Buffer {
  return Buffer.concat(
    values.map((one) => Buffer.from(one)).flatMap((one) => [uint32(one.length), one]),
  );
}
