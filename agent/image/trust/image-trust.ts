import {
  familiarRepository,
  parseReference,
  type Reference,
} from '../../../shared/docker/reference.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { RegistryAuth } from '../types.ts';
import { appliesTo, type ImageNames, type ImagePolicy, type ScanPolicy } from './policy.ts';
import {
  checkSignature,
  MAX_SIGNATURES,
  type Signature,
  signatureTag,
  signedDigest,
} from './signature.ts';
import type { Candidate, ImageGate, LocalSignatures, RemoteSignatures } from './types.ts';

export type TrustDeps = Readonly<{
  local: LocalSignatures;
  remote: RemoteSignatures;
  /** Verifies a signature. Throws `invalid-argument` for an unusable key. */
  isSignedBy(keyPem: string, payload: Uint8Array, signature: string): boolean;
  readKey(path: string): Promise<string>;
  /** Runs the approval command of an image policy. Throws with the reason if the command rejects the image or fails. */
  runCommand(command: readonly string[], signal: AbortSignal): Promise<void>;
  /** Throws an error that lists the image's known vulnerabilities or explains why the scan failed. */
  scan(candidate: Candidate, policy: ScanPolicy, signal: AbortSignal): Promise<void>;
  /** Returns the current policies. `of` names the owner of a policy in error messages. */
  policies(): readonly Readonly<{ of: string; policy: ImagePolicy }>[];
}>;

type Scan = (policy: ScanPolicy) => Promise<void>;
/** An image or a plugin, with the fields that are needed to find its signatures and policies. */
type Signed = Omit<Candidate, 'image'> & Readonly<{ image: ImageNames }>;

/** Manages image signatures and enforces image policies on this host. */
export class ImageTrust implements ImageGate {
  readonly #deps: TrustDeps;

  constructor(deps: TrustDeps) {
    this.#deps = deps;
  }

  /** Returns all signatures of an image, regardless of the signer, and the repository to name in a new signature. */
  async list(
    { image, name, auth }: Candidate,
    signal: AbortSignal,
  ): Promise<Readonly<{ repository: string; signatures: readonly Signature[] }>> {
    const digest = image.targetDigest;
    const registries = registriesOf(image, name);
    const found = [...(await this.#deps.local.load(digest))];
    for (const registry of registries) {
      found.push(...(await this.#deps.remote.read(registry, digest, auth, signal)).signatures);
    }
    const bySignature = new Map(found.map((each) => [each.signature, each]));
    const [first = image.tags.map(parseReference)[0]] = registries;
    const repository = first === undefined ? '' : `${first.domain}/${first.path}`;
    return { repository, signatures: [...bySignature.values()] };
  }

  /** Returns the locally stored signatures of an image, for serving to other nodes. */
  localSignatures(digest: string): Promise<readonly Signature[]> {
    return this.#deps.local.load(digest);
  }

  /**
   * Stores a signature on this host, and pushes it to the image's registry if there is one. Returns the reference of
   * the pushed signature.
   */
  async add(
    { image, name, auth }: Candidate,
    signature: Signature,
    signal: AbortSignal,
  ): Promise<string | undefined> {
    const digest = image.targetDigest;
    checkSignature(signature, digest);
    const before = await this.#deps.local.load(digest);
    if (before.length >= MAX_SIGNATURES) {
      throw new ShoalError(
        'resource-exhausted',
        `${name} already has the maximum of ${MAX_SIGNATURES} signatures`,
      );
    }
    const registry = registriesOf(image, name)[0];
    if (registry !== undefined) {
      await this.#deps.remote.add(registry, digest, signature, auth, signal);
    }
    await this.#deps.local.save(digest, [...before, signature]);
    return registry && `${familiarRepository(registry)}:${signatureTag(digest)}`;
  }

  /** Throws `permission-denied` unless one of the keys (PEM) signed the image. */
  async verify(candidate: Signed, keys: readonly string[], signal: AbortSignal): Promise<void> {
    const { image, name, auth, neighbours, omitsHostCredentials } = candidate;
    const digest = image.targetDigest;
    const isValid = ({ payload, signature }: Signature) =>
      signedDigest(payload) === digest &&
      keys.some((key) => this.#deps.isSignedBy(key, payload, signature));
    const local = await this.#deps.local.load(digest);
    if (local.some(isValid)) return;
    const reasons: string[] = [];
    let count = local.length;
    /** Caches valid signatures so that the image can still run while the registry or the other node is unavailable. */
    const cacheIfValid = async (found: readonly Signature[]) => {
      count += found.length;
      const good = found.filter(isValid);
      if (good.length === 0) return false;
      await this.#deps.local.save(digest, [...local, ...good].slice(-MAX_SIGNATURES));
      return true;
    };
    for (const registry of registriesOf(image, name)) {
      const found = await this.#read(registry, digest, auth, signal, omitsHostCredentials);
      if (await cacheIfValid(found.signatures)) return;
      if (found.missing !== undefined) reasons.push(found.missing);
    }
    if (neighbours && (await cacheIfValid(await neighbours.signatures(digest, signal)))) return;
    const why =
      count > 0
        ? 'all signatures of the image are from other keys'
        : ['no signature found', ...reasons].join(': ');
    throw new ShoalError(
      'permission-denied',
      `${name} (${digest}) is not signed by a trusted key: ${why}`,
    );
  }

  /**
   * Caches the signatures of a newly pulled image if a policy may need them. The pull's credentials are no longer
   * available when a container is created. An image with `neighbours` is a copy, so its signatures come from
   * other nodes.
   */
  async cacheSignatures(
    { image, name, auth, neighbours }: Signed,
    signal: AbortSignal,
  ): Promise<void> {
    if (this.#deps.policies().every(({ policy }) => policy.signedBy.length === 0)) return;
    const digest = image.targetDigest;
    const known = await this.#deps.local.load(digest);
    const found = new Map(known.map((each) => [each.signature, each]));
    const fetched = [...((await neighbours?.signatures(digest, signal)) ?? [])];
    for (const registry of neighbours ? [] : registriesOf(image, name)) {
      // An unreachable registry is ignored here. The image policy is enforced when a container is created.
      fetched.push(...(await this.#read(registry, digest, auth, signal)).signatures);
    }
    for (const each of fetched) {
      if (signedDigest(each.payload) === digest) found.set(each.signature, each);
    }
    if (found.size === known.length) return;
    await this.#deps.local.save(digest, [...found.values()].slice(-MAX_SIGNATURES));
  }

  admit(candidate: Candidate, signal: AbortSignal): Promise<void> {
    return this.#admit(candidate, (policy) => this.#deps.scan(candidate, policy, signal), signal);
  }

  /** Applies the image policies to a managed plugin. A policy that requires a vulnerability scan rejects it. */
  admitPlugin(
    plugin: Readonly<{
      name: string;
      reference: string;
      manifestDigest: string;
      auth?: RegistryAuth | undefined;
    }>,
    signal: AbortSignal,
  ): Promise<void> {
    const { name, reference, manifestDigest: targetDigest, auth } = plugin;
    const repoDigests = [`${familiarRepository(parseReference(reference))}@${targetDigest}`];
    const refuseScan = () => {
      const message = `the policy requires a vulnerability scan, which is not available for plugins: limit the policy to repositories other than ${reference}`;
      throw new ShoalError('failed-precondition', message);
    };
    const image = { tags: [name], repoDigests, targetDigest };
    return this.#admit({ image, name: reference, auth }, refuseScan, signal);
  }

  async #admit(candidate: Signed, runScan: Scan, signal: AbortSignal): Promise<void> {
    const { image, name } = candidate;
    for (const { of, policy } of this.#deps.policies()) {
      try {
        if (!appliesTo(policy, name, image)) continue;
        await this.#enforce(policy, candidate, runScan, signal);
      } catch (error) {
        signal.throwIfAborted();
        // Fail closed. Any error during verification rejects the image.
        const message = `rejected by the image policy of ${of}: ${messageOf(error)}`;
        throw new ShoalError('permission-denied', message, { cause: error });
      }
    }
  }

  async #enforce(
    policy: ImagePolicy,
    candidate: Signed,
    runScan: Scan,
    signal: AbortSignal,
  ): Promise<void> {
    const { signedBy, command, scan } = policy;
    if (signedBy.length === 0 && command.length === 0 && scan === undefined) {
      throw new ShoalError(
        'failed-precondition',
        'the policy specifies no keys, command or vulnerability scan',
      );
    }
    if (signedBy.length > 0) {
      const keys = await Promise.all(
        signedBy.map((key) => (key.startsWith('/') ? this.#deps.readKey(key) : key)),
      );
      await this.verify(candidate, keys, signal);
    }
    if (scan !== undefined) await runScan(scan);
    if (command.length > 0) {
      await this.#deps.runCommand(
        [...command, candidate.name, candidate.image.targetDigest],
        signal,
      );
    }
  }

  async #read(
    registry: Reference,
    digest: string,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
    omitsHostCredentials = false,
  ) {
    try {
      return await this.#deps.remote.read(registry, digest, auth, signal, omitsHostCredentials);
    } catch (error) {
      signal.throwIfAborted();
      // Do not throw, because the image may also be in another registry that is reachable.
      return { signatures: [], missing: messageOf(error) };
    }
  }
}

/** Returns the repositories that contain the image, starting with the one that `name` refers to. */
function registriesOf(
  { repoDigests, targetDigest }: ImageNames,
  name: string,
): readonly Reference[] {
  const all = repoDigests.map(parseReference).filter(({ digest }) => digest === targetDigest);
  const isRequested = (reference: Reference) => {
    const repository = familiarRepository(reference);
    return (
      name === repository || name.startsWith(`${repository}:`) || name.startsWith(`${repository}@`)
    );
  };
  return [...all.filter(isRequested), ...all.filter((each) => !isRequested(each))];
}
