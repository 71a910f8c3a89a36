import { signingPayload } from '../../shared/model/image/simple-signing.ts';
import type { Engine } from '../engine/io/engine.ts';
import { registryLogins } from './io/registry-logins.ts';
import { isEncrypted, signatureOf, signingKey } from './io/signing-key.ts';

type Signed = Readonly<{ Digest: string; StoredAs: string }>;

/** Signs the named image on the daemon's host. The private key is never sent to the daemon. */
export async function signImage(
  engine: Engine,
  name: string,
  pem: string,
  passphrase: () => Promise<string>,
): Promise<string> {
  await useLogin(engine, name);
  const path = `/images/${encodeURI(name)}/signatures`;
  const { Repository, Digest } = await engine.get<{ Repository: string; Digest: string }>(path);
  const key = signingKey(pem, isEncrypted(pem) ? await passphrase() : '');
  const payload = signingPayload(Repository, Digest);
  const { StoredAs } = await engine.post<Signed>(path, {
    Payload: Buffer.from(payload).toString('base64'),
    Signature: signatureOf(payload, key),
  });
  const where =
    StoredAs === ''
      ? 'signature stored on this host, because the image is not in a registry'
      : StoredAs;
  return `${name}: signed ${Digest} (${where})`;
}

export async function verifyImage(engine: Engine, name: string, key: string): Promise<string> {
  await useLogin(engine, name);
  const path = `/images/${encodeURI(name)}/verify`;
  const { Digest } = await engine.post<{ Digest: string }>(path, { Keys: [key] });
  return `${name}: ${Digest} is signed`;
}

/** Sends the user's login for the registry that has the image's signatures. `name` can be an ID or a tag without a registry. */
async function useLogin(engine: Engine, name: string): Promise<void> {
  const { RepoDigests } = await engine.get<{ RepoDigests?: readonly string[] | null }>(
    `/images/${encodeURI(name)}/json`,
  );
  const repositories = (RepoDigests ?? []).map((each) => each.replace(/@.*/, ''));
  const named = name.replace(/(:[^/@]+)?(@.*)?$/, '');
  const repository = repositories.includes(named) ? named : repositories[0];
  if (repository === undefined) return;
  const loginOf = await registryLogins();
  engine.useLogins(() => loginOf(repository));
}
