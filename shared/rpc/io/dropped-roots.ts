import type { PeerCertificate } from 'node:tls';
import type { IdentitySource } from '../../pki/identity.ts';
import { splitPem } from '../../pki/io/trust.ts';
import { isIssuedByAny } from '../../pki/io/x509.ts';
import { toPem } from '../../pki/pem.ts';

/** Maximum number of peer certificates for which the issuer check is cached. The cache is cleared when it is full. */
const MAX_CACHED = 4_096;

/**
 * Tracks the root certificates that this process no longer trusts. A connection can outlive the root that verified its
 * handshake, but its calls must then be rejected.
 */
export class DroppedRoots {
  #droppedPem = '';
  readonly #cache = new Map<string, boolean>();
  readonly #stopFollowing: () => void;

  /** `onDrop` is called after each identity change that removes a root. */
  constructor(identity: IdentitySource, onDrop: () => void = () => undefined) {
    let known = splitPem(identity.current().rootsPem);
    this.#stopFollowing = identity.onChange(({ rootsPem }) => {
      const present = splitPem(rootsPem);
      const dropped = known.filter((root) => !present.includes(root));
      known = present;
      if (dropped.length === 0) return;
      this.#droppedPem += dropped.join('');
      this.#cache.clear();
      onDrop();
    });
  }

  /**
   * Reports whether a dropped root issued the peer certificate. A closed socket reports null, and a socket in
   * mid-handshake reports an empty object.
   */
  issued(certificate: Partial<PeerCertificate> | null): boolean {
    const { fingerprint256, raw } = certificate ?? {};
    if (fingerprint256 === undefined || raw === undefined) return false;
    if (this.#droppedPem === '') return false;
    const before = this.#cache.get(fingerprint256);
    if (before !== undefined) return before;
    if (this.#cache.size >= MAX_CACHED) this.#cache.clear();
    const isDropped = isIssuedByAny(toPem('CERTIFICATE', raw), this.#droppedPem);
    this.#cache.set(fingerprint256, isDropped);
    return isDropped;
  }

  close(): void {
    this.#stopFollowing();
  }
}
