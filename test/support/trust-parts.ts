import type { TrustDeps } from '../../agent/image/trust/image-trust.ts';
import { isSignedBy } from '../../agent/image/trust/io/public-key.ts';
import type { ImagePolicy } from '../../agent/image/trust/policy.ts';
import type { Signature } from '../../agent/image/trust/signature.ts';

/** Fake dependencies for image verification, with signatures and keys in memory. */
export class TrustParts implements TrustDeps {
  readonly kept = new Map<string, readonly Signature[]>();
  /** Signatures in the registry, keyed by `repository@digest`, such as `docker.io/library/web@sha256:...`. */
  readonly pushed = new Map<string, readonly Signature[]>();
  readonly keys = new Map<string, string>();
  readonly asked: string[][] = [];
  registryFailure: Error | undefined;
  refusal: Error | undefined;
  vulnerable: Error | undefined;
  policy: ImagePolicy | undefined;

  readonly local = {
    load: async (digest: string) => this.kept.get(digest) ?? [],
    save: async (digest: string, signatures: readonly Signature[]) => {
      this.kept.set(digest, signatures);
    },
  };
  readonly remote: TrustDeps['remote'] = {
    read: async ({ domain, path }, digest) => {
      if (this.registryFailure !== undefined) throw this.registryFailure;
      const signatures = this.pushed.get(`${domain}/${path}@${digest}`);
      return signatures ? { signatures } : { signatures: [], missing: 'manifest unknown' };
    },
    add: async ({ domain, path }, digest, signature) => {
      if (this.registryFailure !== undefined) throw this.registryFailure;
      const name = `${domain}/${path}@${digest}`;
      this.pushed.set(name, [...(this.pushed.get(name) ?? []), signature]);
    },
  };
  readonly isSignedBy = isSignedBy;

  async readKey(path: string): Promise<string> {
    const key = this.keys.get(path);
    if (key === undefined) throw new Error(`no such file: ${path}`);
    return key;
  }

  async runCommand(command: readonly string[]): Promise<void> {
    this.asked.push([...command]);
    if (this.refusal !== undefined) throw this.refusal;
  }

  async scan(): Promise<void> {
    if (this.vulnerable !== undefined) throw this.vulnerable;
  }

  policies() {
    return this.policy === undefined ? [] : [{ of: 'this host', policy: this.policy }];
  }
}
