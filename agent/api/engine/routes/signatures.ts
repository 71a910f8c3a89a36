import { struct, text, texts } from '../../../../shared/json/codec.ts';
import { type Call, HttpError, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { registryAuth } from '../images/registry-auth.ts';

type Deps = Pick<EngineDeps, 'images' | 'trust'>;

export const signatureRequest = struct<{ payload: string; signature: string }>({
  payload: ['Payload', text],
  signature: ['Signature', text],
});
export const verifyRequest = struct<{ keys: string[] }>({ keys: ['Keys', texts] });

/** Routes for image signatures, which Docker's API does not have. Signing keys never leave the client. */
export function signatureRoutes(deps: Deps): Route[] {
  return [
    ['GET /images/{name*}/signatures', (call) => list(deps, call)],
    ['POST /images/{name*}/signatures', (call) => add(deps, call)],
    ['POST /images/{name*}/verify', (call) => verify(deps, call)],
  ];
}

/** Lists an image's signatures. The client uses `Repository` and `Digest` to create a new signature. */
async function list(deps: Deps, call: Call): Promise<Reply> {
  const candidate = await candidateOf(deps, call);
  const { repository, signatures } = await deps.trust.list(candidate, call.signal);
  return json({
    Repository: repository,
    Digest: candidate.image.targetDigest,
    Signatures: signatures.map(({ payload, signature }) => ({
      Payload: Buffer.from(payload).toString('base64'),
      Signature: signature,
    })),
  });
}

/**
 * Adds a signature with a base64 `Payload`. `StoredAs` is its location in the registry, and is empty if the image has
 * no registry.
 */
async function add(deps: Deps, call: Call): Promise<Reply> {
  const { payload, signature } = signatureRequest.decode(await call.json(), '');
  const bytes = Buffer.from(payload, 'base64');
  const candidate = await candidateOf(deps, call);
  const storedAs = await deps.trust.add(candidate, { payload: bytes, signature }, call.signal);
  return json({ Digest: candidate.image.targetDigest, StoredAs: storedAs ?? '' });
}

async function verify(deps: Deps, call: Call): Promise<Reply> {
  const { keys } = verifyRequest.decode(await call.json(), '');
  if (keys.length === 0) throw new HttpError(400, 'Keys: at least one public key is required');
  const candidate = await candidateOf(deps, call);
  await deps.trust.verify(candidate, keys, call.signal);
  return json({ Digest: candidate.image.targetDigest });
}

async function candidateOf({ images }: Deps, { params, headers }: Call) {
  const name = params.name ?? '';
  const image = await images.get(name);
  return { image, name, auth: registryAuth(headers['x-registry-auth']) };
}
