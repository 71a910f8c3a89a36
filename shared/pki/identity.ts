import type { CertificateHolder } from './roles.ts';

/** A node's TLS material in PEM format. `rootsPem` holds one root certificate, or several during a root rotation. */
export type TlsIdentity = Readonly<{
  certificatePem: string;
  keyPem: string;
  rootsPem: string;
  /** The node ID, role and cluster ID in the certificate's subject. See parseCertificate(). */
  holder: CertificateHolder;
}>;

/** Provides the current TLS identity to sockets. The identity can be replaced while they are open. */
export interface IdentitySource {
  current(): TlsIdentity;
  /** Registers a listener for future replacements. Returns a function that unregisters it. */
  onChange(listener: (identity: TlsIdentity) => void): () => void;
}

export class IdentityHolder implements IdentitySource {
  #identity: TlsIdentity;
  readonly #listeners = new Set<(identity: TlsIdentity) => void>();
  constructor(identity: TlsIdentity) {
    this.#identity = identity;
  }
  current(): TlsIdentity {
    return this.#identity;
  }
  replace(identity: TlsIdentity): void {
    this.#identity = identity;
    for (const listener of [...this.#listeners]) listener(identity);
  }
  onChange(listener: (identity: TlsIdentity) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }
}
